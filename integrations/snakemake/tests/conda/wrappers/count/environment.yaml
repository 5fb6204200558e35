channels: [conda-forge, nodefaults]
dependencies: [python=3.12, six=1.16.0]
