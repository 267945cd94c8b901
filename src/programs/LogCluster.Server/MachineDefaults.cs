using System.Collections;
using System.Runtime.InteropServices;
using LogCluster.Metadata.Configuration;

namespace LogCluster.Server;

/// <summary>The defaults that follow the size of the machine, or of the container. A node with few cores keeps the usual ones.</summary>
/// <param name="HeapBytes">The most memory that the collector may use.</param>
internal sealed partial record MachineDefaults(int Cores, long HeapBytes)
{
    private const string YoungBytesVariable = "DOTNET_GCgen0size";

    public static MachineDefaults Here => new(Environment.ProcessorCount, GC.GetGCMemoryInfo().TotalAvailableMemoryBytes);

    /// <summary>
    /// The number of replica fetchers per leader, from one to eight. Each requires four cores and 1 GiB of heap, because it appends on one
    /// thread and holds a response in memory.
    /// </summary>
    public int Fetchers => (int)Math.Clamp(Math.Min(Cores / 4, HeapBytes >> 30), 1, 8);

    /// <summary>
    /// How much the node allocates between two young collections; null leaves that to the runtime. Each collection stops all threads, and
    /// more cores allocate faster. So it is 4 MiB for each core, within a 32nd of the heap.
    /// </summary>
    public long? YoungBytes => Math.Min(Math.Min(Cores, 32) * (4L << 20), HeapBytes / 32) is >= 16 << 20 and var bytes ? bytes : null;

    public NodeConfig ApplyTo(NodeConfig config) =>
        Fetchers > 1 ? config.WithDefault("num.replica.fetchers", $"{Fetchers}", $"default of a node with {Cores} cores") : config;

    /// <summary>
    /// Re-executes the process, with the same id, to apply a garbage collector setting that is read only at startup. Returns if there is
    /// nothing to set, the operator has set the environment variable, or the system refuses.
    /// </summary>
    public void RestartForCollector()
    {
        const string Arguments = "/proc/self/cmdline";
        if (YoungBytes is not { } bytes || Environment.GetEnvironmentVariable(YoungBytesVariable) is not null || !File.Exists(Arguments))
            return;
        var variables = Environment.GetEnvironmentVariables().Cast<DictionaryEntry>().Select(entry => $"{entry.Key}={entry.Value}");
        _ = Execute(
            Environment.ProcessPath!,
            [.. File.ReadAllText(Arguments).Split('\0')[..^1], null],
            [.. variables, $"{YoungBytesVariable}={bytes:X}", null]
        );
    }

    [LibraryImport("libc", EntryPoint = "execve", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Execute(string path, string?[] arguments, string?[] variables);
}
