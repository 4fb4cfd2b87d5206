# shellcheck shell=sh
# In a guest: one connection from bin/ssh. It brings a user, an escaped command, and the command's standard input.
IFS=' ' read -r user command
cd /tmp || exit
[ "$user" = root ] || set -- setpriv --reuid "$user" --regid disk --clear-groups
{ errors=$("$@" dash -c "$(printf %b "$command")" 2>&1 >&3 3>&-); } 3>&1
printf '\n--exit-- %d\n%s\n--end--\n' $? "$errors"
