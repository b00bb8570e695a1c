/* A bcryptprimitives.dll for Wine 8.0, which has none. Rust's standard library imports ProcessPrng from it.
   The library is installed only in the temporary Wine prefix and is never part of a package. */

/* RtlGenRandom of advapi32.dll. */
__declspec(dllimport) unsigned char SystemFunction036(void *buffer, unsigned long length);

__declspec(dllexport) int ProcessPrng(unsigned char *buffer, unsigned long long length) {
    return SystemFunction036(buffer, (unsigned long)length);
}
