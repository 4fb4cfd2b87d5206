/* 
 * Two hosts write to a block each of one image, through the clients of any nodes, and never stop to
 * ask whether they may. An operator migrates the image between them, gives migrations up, and takes
 * the image over.
 *
 * Checked (R16): once a detach is acknowledged, that host's block holds its last acknowledged write
 * or a later one, and never changes; a host that stays attached loses the pen only to a writer.
 */

#ifndef TESTS_SIM_ATTACHMENTS_H
#define TESTS_SIM_ATTACHMENTS_H

#include <stdbool.h>
#include <stdint.h>

struct run;
struct attachments;

struct attachments *attachments_create(struct run *r);
void attachments_free(struct attachments *s);
void attachments_step(struct attachments *s);
void attachments_lost(struct attachments *s, uint32_t node); /* its process has ended */
void attachments_stop(struct attachments *s);
bool attachments_idle(const struct attachments *s);

#endif /* TESTS_SIM_ATTACHMENTS_H */
