"""What programs and people may depend on in Skerry: recorded from one program, compared with another.

    export PYTHONPATH=tests/process/common:tests/process/upgrade:tests/process/storms
    python3 -B -m interface record SKERRY DIR [NODES] >RECORDING
    python3 -B -m interface compare GOLDEN RECORDING EXCUSES...

DIR is an empty directory for clusters; NODES is the program of their nodes, if it is another one. All sockets that are
used are of nodes in DIR.
"""
