from pathlib import Path

step = globals()["snakemake"]
files = sorted(str(it) for it in Path(step.input[0]).rglob("*"))
Path(step.output[0]).write_text(repr([files, step.config, step.wildcards.name, step.threads]))
