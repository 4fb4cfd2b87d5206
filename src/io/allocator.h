/* Makes glibc's malloc() return the memory of closed volumes and OSDs to the system. Threading: any. */

#ifndef IO_ALLOCATOR_H
#define IO_ALLOCATOR_H

void allocator_configure(void); /* before any thread starts */

/* Much has been freed that will not be needed again soon. Does not block. */
void allocator_request_trim(void);

/* Locks each arena in turn, so it runs only on request, and never on a loop. */
void allocator_trim_if_requested(void);

#endif /* IO_ALLOCATOR_H */
