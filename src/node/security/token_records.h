/* Passes the records of join tokens that were created offline on to the cluster. */

#ifndef NODE_SECURITY_TOKEN_RECORDS_H
#define NODE_SECURITY_TOKEN_RECORDS_H

struct node;

/* Moves the records of join tokens from the node directory (host/token_spool.h) to the cluster's state.
 * They stay until there is a quorum. For the main thread, which it blocks. */
void node_store_token_records(struct node *n);

#endif /* NODE_SECURITY_TOKEN_RECORDS_H */
