#!/bin/bash
# The compiler's launcher for an earlier release, in its build directory: release_cc.sh COMPILER OPTION... -o OBJECT -c SOURCE
#
# Without optimisation, half of the time goes into headers. So those that a folder often includes are precompiled, and a file
# that clashes with them is compiled without. libskerry takes the program's objects, which are all position-independent.
object=${*: -3:1} source=${*: -1}
[[ $object =~ ^CMakeFiles/skerry_([a-z]+)\.dir/src/([a-z]+)/ ]] || exec "$@"
library=${BASH_REMATCH[1]} folder=${BASH_REMATCH[2]}
[ "$library" != shared ] || exec cp "${object/skerry_shared/skerry_$folder}" "$object"

compiler=()
while [ $# -gt 4 ]; do # it is built once, and nobody reads its warnings
    case $1 in
    -MT | -MF) shift ;;
    -MD | -W* | -fstack-* | -fcf-protection | -fPIE) ;;
    *) compiler+=("$1") ;;
    esac
    shift
done
compiler+=(-fPIC)

header=often_$folder.h
if [ ! -e "$header.tried" ]; then
    exec 9>"$header.lock"
    flock 9
    if [ ! -e "$header.tried" ]; then
        grep -rh --include='*.[ch]' '^#include ["<][^ ]*\.h[">]$' "../src/$folder" | sort | uniq -c |
            awk '$1 >= 8 { print $2, $3 }' >"$header"
        "${compiler[@]}" -x c-header "$header" -o "$header.gch"
        : >"$header.tried"
    fi
    exec 9>&-
fi
[ -e "$header.gch" ] && "${compiler[@]}" -include "$header" -o "$object" -c "$source" && exit
echo "compiled without $header: $source"
exec "${compiler[@]}" -o "$object" -c "$source"
