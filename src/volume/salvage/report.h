/*
 * The list of losses. It is a table of the new database, so a run that is killed while it installs
 * that, or before it has printed anything, loses no report.
 */

#ifndef VOLUME_SALVAGE_REPORT_H
#define VOLUME_SALVAGE_REPORT_H

/* SQL that creates that table, and temp.loss with the same columns but of any type. */
extern const char salvage_report_schema[];

/* SQL that replaces its rows by those of temp.loss. */
extern const char salvage_report_store[];

#endif /* VOLUME_SALVAGE_REPORT_H */
