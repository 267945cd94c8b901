using System.Diagnostics;
using Confluent.Kafka;
using LogCluster.Backup.Format;
using LogCluster.Core;
using LogCluster.Harness.Clients;
using LogCluster.Records;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Objects;
using Xunit.Abstractions;

namespace LogCluster.Server.Tests;

/// <summary>
/// Generates a year of backup rounds that were never repacked, with one record per partition and round: 210,240 packs and 10.5 million
/// extents. The node and logctl get the heap of a 1 GiB container.
/// <para>It runs alone, because its small sequential reads take up to 90 times longer when every thread switch waits for a core.</para>
/// </summary>
[Trait("Category", "Long")]
[Trait("Category", "Timing")]
public sealed class BackupHistoryTests(ITestOutputHelper output) : IDisposable
{
    private const int PartitionCount = 50;
    private const int RoundsPerDay = 576;
    private const int RoundCount = 365 * RoundsPerDay;
    private const long RoundMs = TimeSpan.MillisecondsPerDay / RoundsPerDay;
    private const string HeapLimit = "DOTNET_GCHeapHardLimit=30000000";

    private static readonly TimeSpan StepTimeout = TimeSpan.FromMinutes(20);

    private readonly string _path = Directory.CreateTempSubdirectory("logcluster-history-").FullName;
    private readonly Stopwatch _clock = Stopwatch.StartNew();

    [Fact]
    public async Task A_year_of_fifty_partitions_is_pruned_verified_and_restored_within_one_gibibyte()
    {
        await using var node = BrokerProcess.CreateThrough(["env", HeapLimit]);
        await node.StartAgainAsync();
        await LogctlAsync($"topics create orders --partitions {PartitionCount}");
        Produce(node.Bootstrap);
        await LogctlAsync($"backup start {_path} --keep 300d");
        await LogctlAsync("backup now");
        await node.TerminateAsync();
        using var store = new DirectoryStore(PosixDisk.Instance, _path);
        var repository = new BackupRepository(BucketAddress.Parse(_path, ""), store, TimeProvider.System, CancellationToken.None);
        var (archive, last) = (await repository.FindBackupsAsync()).Single();
        await ReplaceHistoryAsync(archive, await archive.ReadAsync(last));
        Note("generated");

        await node.StartAgainAsync();
        for (var end = _clock.Elapsed + StepTimeout; await CountExtentsAsync() > RoundCount; await RealTime.PassAsync(10_000))
        {
            Assert.True(_clock.Elapsed < end, "The topic was not repacked.");
            await LogctlAsync("backup now");
        }

        // One day of all restore points, a week of hourly ones as far as they were generated, and then daily ones.
        var names = (await archive.ListPointsAsync()).FindAll(name => name.TimeMs <= last.TimeMs);
        Assert.InRange(names.Count, RoundsPerDay + 300, RoundsPerDay + 350);
        Assert.InRange((last.TimeMs - names[0].TimeMs) / TimeSpan.MillisecondsPerDay, 299, 300);
        Note($"pruned to {names.Count} restore points, and repacked to {await CountExtentsAsync()} extents");
        foreach (var (copy, at) in new[] { ("repacked", ""), ("original", $" --at {PointHistory.Show(last.TimeMs)}") })
        {
            Assert.Contains(
                $":{RoundCount * PartitionCount},",
                await LogctlAsync($"backup verify {_path} --output jsonl{at}"),
                StringComparison.Ordinal
            );
            await LogctlAsync($"restore topic orders --as {copy} --execute{at}");
            Assert.Equal(Enumerable.Range(0, RoundCount), StockClient.Values(node.Bootstrap, copy, RoundCount).Select(int.Parse));
        }

        var peak = (await File.ReadAllLinesAsync($"/proc/{node.ProcessId}/status")).Single(line =>
            line.StartsWith("VmHWM", StringComparison.Ordinal)
        );
        Note(peak);
        Assert.InRange(int.Parse(peak["VmHWM:".Length..^"kB".Length]), 0, 1 << 20);

        async Task<int> CountExtentsAsync() =>
            (await archive.ReadAsync((await archive.ListPointsAsync())[^1])).Point.Topics[0].Indexes.Sum(index => index.ExtentCount);

        async Task<string> LogctlAsync(string line)
        {
            var text = await new Tool("env", [HeapLimit, Executables.Logctl, "-b", node.Bootstrap, .. line.Split(' ')])
            {
                TimeLimit = StepTimeout,
            }.OutputAsync();
            Note(line);
            return text;
        }
    }

    public void Dispose() => Directory.Delete(_path, recursive: true);

    private void Note(string step) => output.WriteLine($"{_clock.Elapsed.TotalSeconds:F0} s: {step}");

    /// <summary>Brings the live topic to the end offsets of the generated history, so that the node continues that history.</summary>
    private static void Produce(string bootstrap)
    {
        var config = new ProducerConfig(StockClient.Reaching(bootstrap))
        {
            EnableDeliveryReports = false,
            EnableIdempotence = true,
            QueueBufferingMaxMessages = 2 * RoundCount,
        };
        using var producer = new ProducerBuilder<Null, Null>(config).Build();
        for (var index = 0; index < PartitionCount; index++)
        {
            var (partition, message) = (new Confluent.Kafka.TopicPartition("orders", index), new Message<Null, Null>());
            for (var round = 0; round < RoundCount; round++)
                producer.Produce(partition, message);
            Assert.Equal(0, producer.Flush(StepTimeout));
        }
    }

    /// <summary>Writes a pack per round, and a restore point per round of the last two days, and every six hours before.</summary>
    private async Task ReplaceHistoryAsync(BackupArchive archive, StoredPoint last)
    {
        var (point, topic) = (last.Point, last.Point.Topics[0]);
        Directory.Delete($"{_path}/{archive.Id}", recursive: true);
        var directory = Directory.CreateDirectory($"{_path}/{archive.Id}/topics/{topic.Id}").FullName;
        (topic.Indexes, topic.Extents, point.PinnedTimes) = ([], [], []);
        for (var end = 1; end <= RoundCount; end++)
        {
            var (round, timeMs) = (last.Name.Round with { Number = end }, last.Name.TimeMs - ((RoundCount - end) * RoundMs));
            WritePack(directory, $"{round}-1.pack", topic, end - 1, timeMs);
            if (end % (RoundsPerDay / 4) != 0 && end < RoundCount - (2 * RoundsPerDay))
                continue;
            point.TimeMs = point.CompleteMs = topic.TimeMs = timeMs;
            await new ExtentIndex(archive, topic).CompactIndexAsync($"{round}-2.index");
            await archive.WriteAsync(new(round, timeMs), point, key: "");
        }
    }

    private static void WritePack(string directory, string name, Protocol.RestorePoint.SavedTopic topic, long offset, long timeMs)
    {
        using var builder = new RecordBatchBuilder { BaseOffset = offset };
        builder.Append(timeMs, (byte[]?)null, System.Text.Encoding.UTF8.GetBytes($"{offset}"));
        var batch = builder.Build().Span;
        using var pack = File.Create($"{directory}/{name}");
        foreach (var saved in topic.Partitions)
        {
            saved.EndOffset = saved.CopiedOffset = saved.StateOffset = offset + 1;
            topic.Extents.Add(
                new()
                {
                    Partition = saved.Index,
                    FromOffset = offset,
                    EndOffset = offset + 1,
                    Pack = name,
                    Position = (int)pack.Position,
                    LengthBytes = batch.Length,
                    Checksum = (int)Crc32C.Compute(batch),
                }
            );
            pack.Write(batch);
        }
    }
}
