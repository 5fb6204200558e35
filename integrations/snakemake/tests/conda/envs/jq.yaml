channels: [conda-forge, nodefaults]
dependencies: [jq=1.7.1]
