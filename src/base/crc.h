/*
 * Further CRCs, mostly for other people's protocols, and the joining of CRCs. Our main checksum is in
 * crc32c.h. Start each with 0, and pass the last result to continue.
 */

#ifndef BASE_CRC_H
#define BASE_CRC_H

#include <stddef.h>
#include <stdint.h>

/* CRC-32 of IEEE 802.3, gzip and zip: of "123456789" it is 0xcbf43926. */
uint32_t crc_ieee(uint32_t crc, const void *data, size_t len);

/* CRC-64/NVME, of the NVM Command Set specification: of "123456789" 0xae8b14860a799888. */
uint64_t crc_nvme(uint64_t crc, const void *data, size_t len);

/* CRC-64/Jones, reflected, with all bits inverted before and after: the store's second checksum. */
uint64_t crc_jones(uint64_t crc, const void *data, size_t len);

/* The crc of some data followed by `len` other bytes, computed from the crc of each. Reads no data;
 * takes time that grows with the logarithm of len. */
uint32_t crc_ieee_join(uint32_t first, uint32_t second, uint64_t len);
uint32_t crc_32c_join(uint32_t first, uint32_t second, uint64_t len);
uint64_t crc_nvme_join(uint64_t first, uint64_t second, uint64_t len);

#endif /* BASE_CRC_H */
