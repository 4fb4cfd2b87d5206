# Writes OUTPUT, a C file that names the git commit of the tree in SOURCE. It runs in every build, and leaves an
# up-to-date file untouched, so that nothing is compiled or linked again.
#
#   cmake -DSOURCE=DIR -DOUTPUT=FILE -P commit.cmake

# Sets `out` to what the command prints; empty if it fails, or if git is missing.
function(git out)
  execute_process(COMMAND git --no-optional-locks -C ${SOURCE} ${ARGN} OUTPUT_VARIABLE text RESULT_VARIABLE result
                  OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  if(NOT result EQUAL 0)
    set(text "")
  endif()
  set(${out} "${text}" PARENT_SCOPE)
endfunction()

# A git hook that starts the build sets these for its own repository.
foreach(variable GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE)
  unset(ENV{${variable}})
endforeach()

set(commit "")
set(is_modified false)
git(top rev-parse --show-toplevel)
file(REAL_PATH ${SOURCE} source)
if(top STREQUAL source) # otherwise it is a source archive, perhaps unpacked in another repository
  git(commit rev-parse --verify HEAD)
  git(changed status --porcelain --untracked-files=no)
  git(added ls-files --others --exclude-standard src) # the build takes every source file that it finds there
  if(NOT commit STREQUAL "" AND NOT "${changed}${added}" STREQUAL "")
    set(is_modified true)
  endif()
endif()

file(CONFIGURE OUTPUT ${OUTPUT} @ONLY CONTENT [[
#include "cli/version.h"

const struct source_commit source_commit = {"@commit@", @is_modified@};
]])
