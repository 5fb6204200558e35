rule join:
    input: "loud", "socket"
    output: "out"
    group: "all"
    shell: "cat {input} >{output}"

rule speak:
    output: pipe("words")
    group: "all"
    threads: 0
    shell: "echo piped >{output}"

rule shout:
    input: "words"
    output: "loud"
    group: "all"
    shell: "tr a-z A-Z <{input} >{output}"

rule serve:
    output: service("socket")
    group: "all"
    threads: 0
    shell: "echo served >ready; mv ready {output}; mkfifo $TMPDIR/never; cat $TMPDIR/never"
