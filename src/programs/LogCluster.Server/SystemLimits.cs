using System.Runtime.InteropServices;
using LogCluster.Node.Runtime;

namespace LogCluster.Server;

/// <summary>Asks the operating system what this process may use.</summary>
internal static partial class SystemLimits
{
    private const int OpenFilesResource = 7;

    /// <summary>
    /// Raises the soft limit of open files to the hard one. Services start with 1,024, for the sake of select(2), and a thousand topics
    /// need more. In a container the memory is the container's.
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
