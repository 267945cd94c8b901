using System.Runtime.InteropServices;
using LogCluster.Node.Runtime;

namespace LogCluster.Server;

/// <summary>Determines the process's memory and open file limits.</summary>
internal static partial class SystemLimits
{
    private const int OpenFilesResource = 7;

    /// <summary>
    /// Raises the soft open file limit to the hard limit, and returns the file and memory limits. Services default to 1,024 files for
    /// select(2), too few for a thousand topics. In a container, the container's memory limit applies.
    /// </summary>
    public static ProcessLimits Claim() => new(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes, RaiseOpenFiles());

    private static long RaiseOpenFiles()
    {
        if (GetLimit(OpenFilesResource, out var limit) != 0)
            return long.MaxValue;
        var openFilesMax = SetLimit(OpenFilesResource, limit with { Soft = limit.Hard }) == 0 ? limit.Hard : limit.Soft;
        return (long)Math.Min(openFilesMax, long.MaxValue);
    }

    [LibraryImport("libc", EntryPoint = "getrlimit")]
    private static partial int GetLimit(int resource, out Limit limit);

    [LibraryImport("libc", EntryPoint = "setrlimit")]
    private static partial int SetLimit(int resource, in Limit limit);

    [StructLayout(LayoutKind.Sequential)]
    private record struct Limit(ulong Soft, ulong Hard);
}
