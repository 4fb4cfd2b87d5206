/*
 * The simulator's own malloc(). A world allocates millions of small blocks, and a node's pools come and
 * go with each restart. So small blocks lie on huge pages, and a freed block waits for the next request
 * of its size, whose pages are then in memory already. Nothing goes back to the kernel.
 *
 * It ends the process on a second free(), on a damaged header, and on a write to the start of a freed
 * block. A sanitizer that has its own malloc() keeps it.
 */

#ifndef TESTS_SIM_MEMORY_H
#define TESTS_SIM_MEMORY_H

#include <stdint.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define MEMORY_IS_SANITIZED
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define MEMORY_IS_SANITIZED
#endif
#endif

/* In blocks that are not freed, with their headers. 0 under a sanitizer's malloc(). */
uint64_t memory_used_bytes(void);

#endif /* TESTS_SIM_MEMORY_H */
