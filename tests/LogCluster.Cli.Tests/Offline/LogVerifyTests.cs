using System.Buffers.Binary;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Offline;

public sealed class LogVerifyTests(GoldenDirectories golden) : IClassFixture<GoldenDirectories>
{
    [Theory]
    [InlineData("single/single", 1)]
    [InlineData("killed/killed", 1)]
    [InlineData("cluster/cluster", 1)]
    [InlineData("cluster/cluster", 2)]
    [InlineData("cluster/cluster", 3)]
    [InlineData("cluster/diverged", 1)]
    [InlineData("cluster/diverged", 2)]
    [InlineData("cluster/diverged", 3)]
    [InlineData("dynamic-quorum/dynamic-quorum", 2)]
    public async Task Data_directories_of_kafka_are_valid(string archive, int node)
    {
        var result = await new Logctl().RunAsync($"log verify {golden.DataOf(archive, node)} -o jsonl");
        Assert.Empty(result.Output);
        result.Succeeded();
    }

    /// <summary>
    /// The name of each topic in the archive describes its damage. The parameters are the file of the first finding and its offset, if it
    /// has one.
    /// </summary>
    [Theory]
    [InlineData("torn-0/00000000000000000083.log", 105)]
    [InlineData("garbage-0/00000000000000000136.log", 139)]
    [InlineData("zeros-0/00000000000000000112.log", 125)]
    [InlineData("no-index-0/00000000000000000000.index", null)]
    [InlineData("flipped-tail-0/00000000000000000115.log", 115)]
    [InlineData("flipped-middle-0/00000000000000000082.log", 94)]
    [InlineData("flipped-flushed-0/00000000000000000000.log", 10)]
    [InlineData("no-epochs-0/leader-epoch-checkpoint", null)]
    public async Task Damage_is_reported_with_its_position(string file, int? offset)
    {
        var result = (await new Logctl().RunAsync($"log verify {golden.DataOf("killed/damaged", 1)} -o jsonl")).Failed(1, "the first: ");
        var topic = file[..file.IndexOf('/', StringComparison.Ordinal)];
        var first = result.Objects.First(fault => fault.GetProperty("file").GetString()!.Contains($"/{topic}/", StringComparison.Ordinal));
        Assert.EndsWith(file, first.GetProperty("file").GetString(), StringComparison.Ordinal);
        Assert.Equal(
            offset,
            first.GetProperty("offset").ValueKind == System.Text.Json.JsonValueKind.Null ? null : first.GetProperty("offset").GetInt32()
        );
    }

    [Theory]
    [InlineData("bad-index-0")]
    [InlineData("bad-index-flushed-0")]
    [InlineData("no-snapshot-0")]
    public async Task Damage_in_the_files_beside_the_log_is_found(string topic)
    {
        var result = (await new Logctl().RunAsync($"log verify {golden.DataOf("killed/damaged", 1)} -o jsonl")).EndedWith(1);
        Assert.Contains(result.Objects, fault => fault.GetProperty("file").GetString()!.Contains($"/{topic}/", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Undamaged_topics_have_no_findings()
    {
        var result = await new Logctl().RunAsync($"log verify {golden.DataOf("killed/damaged", 1)} -o jsonl");
        string[] sound = ["plain-", "zipped-", "txn-", "__cluster_metadata-"];
        Assert.DoesNotContain(result.Objects, fault =>
            sound.Any(topic => fault.GetProperty("file").GetString()!.Contains($"/{topic}", StringComparison.Ordinal))
        );
    }

    [Fact]
    public async Task One_partition_can_be_verified()
    {
        var data = golden.DataOf("killed/damaged", 1);
        (await new Logctl().RunAsync($"log verify {data}/plain-0")).Succeeded();
        var result = (await new Logctl().RunAsync($"log verify {data}/garbage-0/ -o jsonl")).Failed(1, "1 partition,");
        Assert.All(result.Objects, fault =>
            Assert.Contains("/garbage-0/", fault.GetProperty("file").GetString(), StringComparison.Ordinal)
        );
    }

    [Fact]
    public async Task A_directory_without_data_is_reported()
    {
        (await new Logctl().RunAsync("log verify /nonexistent")).Failed(1, "no such directory");
        using var empty = new TemporaryDirectory();
        (await new Logctl().RunAsync($"log verify {empty.Path}")).Failed(1, "is not a data directory");
    }

    /// <summary>A producer may abort before it has written to a partition, and a new coordinator may repeat a marker.</summary>
    [Fact]
    public async Task An_abort_marker_without_records_needs_no_entry_in_the_index()
    {
        const int MarkerOffsetAt = 18,
            LengthAt = 8,
            OverheadBytes = 12;
        var source = Path.Combine(golden.DataOf("killed/damaged", 1), "txn-0");
        var log = await File.ReadAllBytesAsync(Path.Combine(source, "00000000000000000002.log"));
        var index = await File.ReadAllBytesAsync(Path.Combine(source, "00000000000000000002.txnindex"));
        var (offset, at) = (BinaryPrimitives.ReadInt64BigEndian(index.AsSpan(MarkerOffsetAt)), 0);
        while (BinaryPrimitives.ReadInt64BigEndian(log.AsSpan(at)) != offset)
            at += SizeAt(at);

        using var copy = new TemporaryDirectory();
        var partition = Directory.CreateDirectory(Path.Combine(copy.Path, "txn-0")).FullName;
        foreach (var name in new[] { "leader-epoch-checkpoint", "partition.metadata" })
            File.Copy(Path.Combine(source, name), Path.Combine(partition, name));
        await File.WriteAllBytesAsync(Path.Combine(partition, $"{offset:D20}.log"), log[at..(at + SizeAt(at))]);
        (await new Logctl().RunAsync($"log verify {partition}")).Succeeded();

        int SizeAt(int position) => OverheadBytes + BinaryPrimitives.ReadInt32BigEndian(log.AsSpan(position + LengthAt));
    }

    [Fact]
    public async Task A_log_that_was_set_aside_is_checked_only_on_request()
    {
        using var copy = new TemporaryDirectory();
        File.Copy(Path.Combine(golden.DataOf("single/single", 1), "meta.properties"), Path.Combine(copy.Path, "meta.properties"));
        var stray = Directory.CreateDirectory(Path.Combine(copy.Path, $"t-0.{new string('a', 32)}-stray")).FullName;
        await File.WriteAllTextAsync(Path.Combine(stray, "00000000000000000000.log"), "no batch");
        var found = Assert.Single((await new Logctl().RunAsync($"log verify {copy.Path} -o jsonl")).Succeeded().Objects);
        Assert.Equal(("remark", stray), (found.GetProperty("kind").GetString(), found.GetProperty("file").GetString()));
        (await new Logctl().RunAsync($"log verify {stray}")).Failed(1, "the first: ");
    }
}
