using System.Runtime.InteropServices;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// The time for which Linux lets a thread run while others wait. From Linux 6.12 on, a thread with a short slice that wakes up need not
/// wait until one with a longer slice has used it up. Its share of the processors stays the same, so this needs no privilege.
/// </summary>
internal static unsafe class TimeSlice
{
    /// <summary>The shortest that Linux grants.</summary>
    private const ulong ShortNanoseconds = 100_000;

    /// <summary>SCHED_OTHER.</summary>
    private const uint DefaultPolicy = 0;

    /// <summary>
    /// SCHED_FLAG_RESET_ON_FORK. The thread pool starts its threads from the one that queues work, and they should not get the short slice.
    /// </summary>
    private const ulong ResetOnFork = 1;

    /// <summary>The numbers of sched_getattr(2) and sched_setattr(2), for which only the newest C libraries have functions.</summary>
    private static readonly (nint Get, nint Set)? Calls = RuntimeInformation.ProcessArchitecture switch
    {
        Architecture.X64 => (315, 314),
        Architecture.Arm64 => (275, 274),
        _ => null,
    };

    /// <summary>
    /// Keeps the priority of the thread, and leaves one with another policy alone. A refusal only costs latency, and is ignored.
    /// </summary>
    public static void ShortenForCurrentThread()
    {
        var attributes = default(Attributes);
        if (
            Calls is not var (get, set)
            || LinuxCalls.Call(get, 0, &attributes, sizeof(Attributes), 0) != 0
            || attributes.Policy != DefaultPolicy
        )
            return;
        attributes.SliceNanoseconds = ShortNanoseconds;
        // The flag also resets a negative nice value in new threads. So with such a value we omit it, and they inherit the slice.
        if (attributes.Nice >= 0)
            attributes.Flags |= ResetOnFork;
        _ = LinuxCalls.Call(set, 0, &attributes, 0, 0);
    }

    /// <summary>The first version of <c>struct sched_attr</c>, with the fields that matter here.</summary>
    [StructLayout(LayoutKind.Explicit, Size = 48)]
    private struct Attributes
    {
        [FieldOffset(4)]
        public uint Policy;

        [FieldOffset(8)]
        public ulong Flags;

        [FieldOffset(16)]
        public int Nice;

        [FieldOffset(24)]
        public ulong SliceNanoseconds;
    }
}
