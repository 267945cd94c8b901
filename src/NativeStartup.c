// Runs before the .NET runtime starts, so it cannot be written in C#. See docs/internals/runtime.md#native-binary.
// It includes no headers, because the cross-compiler for ARM may have none.
extern char __bss_start[], _end[];
extern int madvise(void *address, unsigned long length, int advice);

enum { HugePageAdvice = 14, HugePageBytes = 2 << 20 };

// Requests transparent huge pages for the zero-initialized segment, into which the runtime unpacks its type tables. With small pages,
// every start takes thousands of page faults. If the kernel rejects the advice, the process only starts more slowly.
__attribute__((constructor)) static void use_huge_pages_for_type_tables(void)
{
    unsigned long start = ((unsigned long)__bss_start + HugePageBytes - 1) / HugePageBytes * HugePageBytes;
    unsigned long end = (unsigned long)_end / HugePageBytes * HugePageBytes;
    if (start < end)
        madvise((void *)start, end - start, HugePageAdvice);
}
