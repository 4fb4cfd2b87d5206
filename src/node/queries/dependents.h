/*
 * Builds this node's reply to the query ADMIN_SAY_DEPENDENTS, from which admin/dependents.c finds
 * the clients that depend on something. The reply has the "clients" of ADMIN_SAY_CLIENTS, and:
 *
 *   "mappings": [{image}]                that run on its host, even if nothing is connected to them
 *   "mounts":   [{client, volume}]       an address and a volume's ID, or 0 if that is not known
 *   "s3":       [{client, key, bucket}]  by the last request of each open connection
 *   "callers":  [{client, user}]         admin/callers.h
 *   "has_other_api": whether client hosts can use its API without the console's port
 */

#ifndef NODE_QUERIES_DEPENDENTS_H
#define NODE_QUERIES_DEPENDENTS_H

#include <jansson.h>
#include <stdbool.h>

struct node;

bool node_has_other_api(const struct node *n); /* console.c */

json_t *node_say_gateway_dependents(void *gateway); /* on that gateway's loop */
json_t *node_say_api_dependents(void *node);        /* on the control loop */

#endif /* NODE_QUERIES_DEPENDENTS_H */
