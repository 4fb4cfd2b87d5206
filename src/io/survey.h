/*
 * A survey is a query with a timeout from one event loop to other loops of its process. The caller
 * continues without the loops that do not reply in time.
 *
 * A posted message cannot be recalled, so a survey's memory stays in use until its last message has
 * returned. A loop whose reply is overdue gets no further questions. So however long that loop
 * hangs, it holds only the surveys that began before the first one timed out.
 *
 * Threading: the loop that asks. Only a question's answer() runs on the loop that is asked.
 */

#ifndef IO_SURVEY_H
#define IO_SURVEY_H

#include "base/list.h"
#include "io/loop.h"

struct survey {
    /* Set by the caller. */
    /* Once, from the top of the stack: see which questions are back. */
    void (*done)(struct survey *s);
    /* Later: its memory, and that of its questions, is the caller's again. */
    void (*release)(struct survey *s);

    uint32_t silent; /* questions that are not back */

    /* Private. */
    struct loop *loop;
    struct list *all, link;
    struct list away; /* struct survey_question */
    struct loop_timer timer;
    struct task task;
    bool is_time_up, is_done;
};

struct survey_question {
    bool is_back; /* else what answer() writes must not be looked at */

    /* Private. */
    struct survey *survey;
    struct loop *whom;
    void (*answer)(struct survey_question *q);
    struct list link;
    struct loop_msg msg;
};

/* `all` is a list of the surveys of `loop`. Questions are asked in the same turn. */
void survey_start(struct survey *s, struct loop *loop, struct list *all, uint32_t wait_ms);
/* answer() is called on `whom`, if ever. */
void survey_ask(struct survey *s, struct survey_question *q, struct loop *whom,
                void (*answer)(struct survey_question *q));
/* All loops are halted: release() is called of each, and done() is not. */
void surveys_release(struct list *all);

#endif /* IO_SURVEY_H */
