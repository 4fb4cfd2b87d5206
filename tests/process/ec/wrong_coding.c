/* For LD_PRELOAD: ISA-L gets one bit of its last result wrong. */

#include <isa-l/erasure_code.h>

void ec_encode_data(int len, int k, int rows, unsigned char *gftbls, unsigned char **data,
                    unsigned char **coding)
{
    ec_encode_data_base(len, k, rows, gftbls, data, coding);
    coding[rows - 1][len - 1] ^= 1;
}
