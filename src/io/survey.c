#include "io/survey.h"

static void survey_release(struct survey *s)
{
    list_remove(&s->link);
    s->release(s);
}

static void survey_step(struct task *task)
{
    struct survey *s = container_of(task, struct survey, task);

    if (!s->is_done && (list_empty(&s->away) || s->is_time_up)) {
        s->is_done = true;
        loop_timer_stop(s->loop, &s->timer);
        s->done(s);
    }
    if (s->is_done && list_empty(&s->away))
        survey_release(s);
}

static void survey_on_timer(struct loop_timer *timer)
{
    struct survey *s = container_of(timer, struct survey, timer);

    s->is_time_up = true;
    loop_wake(s->loop, &s->task);
}

void survey_start(struct survey *s, struct loop *loop, struct list *all, uint32_t wait_ms)
{
    *s = (struct survey){.done = s->done, .release = s->release, .loop = loop, .all = all};
    list_init(&s->link);
    list_init(&s->away);
    list_push(all, &s->link);
    task_init(&s->task, survey_step);
    loop_timer_init(&s->timer, survey_on_timer);
    loop_timer_start(loop, &s->timer, loop_now(loop) + wait_ms * NS_PER_MS);
    loop_wake(loop, &s->task); /* there may be nobody to ask */
}

static void question_on_back(struct loop_msg *msg)
{
    struct survey_question *q = container_of(msg, struct survey_question, msg);
    struct survey *s = q->survey;

    list_remove(&q->link);
    q->is_back = true;
    s->silent--;
    loop_wake(s->loop, &s->task);
}

static void question_on_whom(struct loop_msg *msg)
{
    struct survey_question *q = container_of(msg, struct survey_question, msg);

    q->answer(q);
    msg->run = question_on_back;
    loop_post(q->survey->loop, msg);
}

static bool survey_is_owed_by(const struct survey *s, const struct loop *whom)
{
    if (!s->is_done)
        return false;
    list_for_each (pos, &s->away) {
        if (container_of(pos, struct survey_question, link)->whom == whom)
            return true;
    }
    return false;
}

void survey_ask(struct survey *s, struct survey_question *q, struct loop *whom,
                void (*answer)(struct survey_question *q))
{
    *q = (struct survey_question){
        .survey = s, .whom = whom, .answer = answer, .msg.run = question_on_whom};
    s->silent++;
    list_for_each (pos, s->all) {
        if (survey_is_owed_by(container_of(pos, struct survey, link), whom))
            return;
    }
    list_init(&q->link);
    list_push(&s->away, &q->link);
    loop_post(whom, &q->msg);
}

void surveys_release(struct list *all)
{
    while (!list_empty(all))
        survey_release(container_of(all->next, struct survey, link));
}
