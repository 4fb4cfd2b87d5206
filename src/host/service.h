/* Talking to systemd, and running the system's other tools. */

#ifndef HOST_SERVICE_H
#define HOST_SERVICE_H

/* Run systemctl, or another program that need not say anything unless something is wrong. Its exit
 * code; -errno: it cannot be run. */
int service_run(const char *const words[]);

/* Tell the service manager, if one has started this process: "READY=1". */
void service_notify(const char *state);

#endif /* HOST_SERVICE_H */
