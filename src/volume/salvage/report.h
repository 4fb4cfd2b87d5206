/*
 * The report of a salvage, which lists what was lost. It is stored as a table in the rebuilt
 * database. So it survives if the salvage is killed while installing that database, or before
 * printing anything.
 */

#ifndef VOLUME_SALVAGE_REPORT_H
#define VOLUME_SALVAGE_REPORT_H

/* SQL that creates that table, and temp.loss with the same columns but of any type. */
extern const char salvage_report_schema[];

/* SQL that replaces its rows by those of temp.loss. */
extern const char salvage_report_store[];

#endif /* VOLUME_SALVAGE_REPORT_H */
