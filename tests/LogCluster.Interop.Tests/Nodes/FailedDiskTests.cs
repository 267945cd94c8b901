using Confluent.Kafka;

namespace LogCluster.Interop.Nodes;

/// <summary>The disk fails under a running node. The library that does it is that of the chaos tests.</summary>
public sealed class FailedDiskTests : IDisposable
{
    /// <summary>EIO on Linux.</summary>
    private const long InputOutputError = 5;

    /// <summary>The switches of the library are 64-bit numbers. The third one is the error of all writes.</summary>
    private const int ErrorSwitch = 2;
    private const int Switches = 4;

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-interop-").FullName;

    private string Library => Path.Combine(_directory, "preload.so");

    private string SwitchFile => Path.Combine(_directory, "switches");

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task Without_its_metadata_log_a_node_exits_with_one_sentence()
    {
        await new Tool("cc", "-shared", "-fPIC", "-o", Library, Path.Combine(Repository.Root, "chaos-tests/preload.c")).RunAsync();
        await File.WriteAllBytesAsync(SwitchFile, new byte[Switches * sizeof(long)]);
        await using var node = BrokerProcess.CreateThrough(["env", $"LD_PRELOAD={Library}", $"CHAOS_SWITCHES={SwitchFile}"]);
        await node.StartAgainAsync();
        using var producer = StockClient.Producer(node.Bootstrap);
        await producer.ProduceAsync("t", new() { Value = "before" });

        FailDisk();
        producer.Produce("t", new Message<string?, string> { Value = "after" });

        Assert.Equal(1, await node.EndAsync());
        Assert.Single(node.Lines, line =>
            line.StartsWith($"The log directory {node.DataDirectory}, which has the metadata log, has failed: ", StringComparison.Ordinal)
        );
        Assert.DoesNotContain(node.Lines, line => line.Contains("unexpectedly", StringComparison.Ordinal));
    }

    private void FailDisk()
    {
        using var file = File.OpenHandle(SwitchFile, access: FileAccess.Write, share: FileShare.ReadWrite);
        RandomAccess.Write(file, BitConverter.GetBytes(InputOutputError), ErrorSwitch * sizeof(long));
    }
}
