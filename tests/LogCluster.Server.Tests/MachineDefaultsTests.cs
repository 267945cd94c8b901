using LogCluster.Metadata.Configuration;

namespace LogCluster.Server.Tests;

public sealed class MachineDefaultsTests
{
    [Theory]
    [InlineData(2, 65_536, 1, null)]
    [InlineData(64, 384, 1, null)]
    [InlineData(4, 3_072, 1, 16)]
    [InlineData(16, 768, 1, 24)]
    [InlineData(16, 65_536, 4, 64)]
    [InlineData(128, 65_536, 8, 128)]
    public void Fetchers_and_the_collector_follow_cores_and_memory(int cores, long heapMebibytes, int fetchers, int? youngMebibytes)
    {
        var machine = new MachineDefaults(cores, heapMebibytes << 20);

        Assert.Equal(fetchers, machine.ApplyTo(NodeConfig.Defaults).NumReplicaFetchers);
        Assert.Equal(youngMebibytes, machine.YoungBytes >> 20);
        Assert.Equal(3, machine.ApplyTo(NodeConfig.Of(("num.replica.fetchers", "3"))).NumReplicaFetchers);
    }

    [Theory]
    [InlineData("UNRELATED=", "4000000")]
    [InlineData("DOTNET_GCgen0size=800000", "800000")]
    public async Task A_large_node_starts_again_for_its_collector_and_keeps_its_process_and_arguments(string variable, string youngBytes)
    {
        var directory = Directory.CreateTempSubdirectory("logcluster-large-").FullName;
        string[] machine = ["env", "--unset=DOTNET_GCgen0size", "DOTNET_PROCESSOR_COUNT=16", "DOTNET_GCHeapHardLimit=80000000", variable];
        var settings = NodeProcess.Set([$"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()}", $"log.dirs={directory}/café data"]);
        using var node = new NodeProcess([.. machine, Executables.Server, .. settings]);
        await node.ReadyAsync();

        Assert.Contains(
            $"DOTNET_GCgen0size={youngBytes}",
            (await File.ReadAllTextAsync($"/proc/{node.Id}/environ")).Split('\0'),
            StringComparer.Ordinal
        );
        Assert.True(Directory.Exists($"{directory}/café data"));
        Assert.Equal(0, await node.StopAsync());
        Directory.Delete(directory, recursive: true);
    }
}
