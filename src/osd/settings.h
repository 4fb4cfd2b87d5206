/* Caches the cluster's settings in struct osd (settings.c). */

#ifndef OSD_SETTINGS_H
#define OSD_SETTINGS_H

struct osd;

/* Call it for each new map, and before the first. */
void osd_take_settings(struct osd *o);

#endif /* OSD_SETTINGS_H */
