using System.Collections;
using System.Runtime.InteropServices;
using LogCluster.Metadata.Configuration;

namespace LogCluster.Server;

/// <summary>
/// Scales default settings to the cores and memory of the machine or container. Nodes with few cores use the standard defaults.
/// </summary>
/// <param name="HeapBytes">The maximum size of the managed heap.</param>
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
    /// The allocation budget between generation 0 garbage collections; null for the runtime default. It is 4 MiB per core, up to 1/32 of
    /// the heap, because collections pause all threads and more cores allocate faster.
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
