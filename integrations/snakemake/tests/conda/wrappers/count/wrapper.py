# ruff: noqa: F821 - Snakemake defines `snakemake`
from snakemake.shell import shell

count = len(snakemake.params.words)
shell("echo wrapped {count} >{snakemake.output}")
