/*
 * Reads and writes the file `history` of a node directory, which says which history its Raft log
 * belongs to. A history is one line of the cluster's state, and each `skerry recover` begins a new
 * one (net/history.h).
 *
 * The file is one line: 16 hex digits, a space and a state. Without the file, the history is
 * HISTORY_FIRST. The file and the log cannot change atomically, so the state first announces the
 * change:
 *
 *   current      the log is of this history
 *   recovering   `skerry recover` is rewriting the log; the node does not start until that has
 *                succeeded
 *   adopting     the log is of an older history; the next start sets it aside, and begins an
 *                empty one
 */

#ifndef HOST_HISTORY_H
#define HOST_HISTORY_H

#include "meta/problem.h"
#include "net/history.h"

enum history_state { HISTORY_CURRENT, HISTORY_RECOVERING, HISTORY_ADOPTING };

struct history_file {
    uint64_t history;
    enum history_state state;
};

/* All: 0, or -1 with the problem filled in. */
int history_read(const char *dir, struct history_file *out, struct problem *p);
int history_write(const char *dir, uint64_t history, enum history_state state, struct problem *p);

/* The empty file `declined-HISTORY` keeps the node from adopting that history. */
int history_decline(const char *dir, uint64_t history, struct problem *p);
bool history_is_declined(const char *dir, uint64_t history);

/* Renames `raft` to `raft.before-HISTORY`, unless that has been done. */
int history_set_log_aside(const char *dir, uint64_t history, struct problem *p);

#endif /* HOST_HISTORY_H */
