envvars: "WORD"

def copies(_):
    return expand("copies/{name}", name=sorted(glob_wildcards(checkpoints.split.get().output[0] + "/{name}.txt").name))

rule join:
    input: copies
    output: "joined"
    benchmark: "benchmark.tsv"
    run: shell('(cat {input}; echo "$WORD" {resources.mem_mb}) >{output}')

checkpoint split:
    output: directory("parts")
    shell: "mkdir parts; echo a >parts/a.txt; echo b >parts/b.txt"

rule copy:
    input: "parts/{name}.txt"
    output: "copies/{name}"
    shell: "cp {input} {output}"
