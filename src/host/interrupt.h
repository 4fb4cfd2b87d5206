/* Catches SIGINT and SIGTERM, for commands that have something to finish before they exit. */

#ifndef HOST_INTERRUPT_H
#define HOST_INTERRUPT_H

#include <stdbool.h>

/* From now on the first of them is only noted. Another one ends the process at once, unless it
 * comes within half a second: timeout(1) sends each signal twice. */
void interrupt_catch(void);

bool interrupt_has_come(void);

#endif /* HOST_INTERRUPT_H */
