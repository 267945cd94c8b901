using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>A lone node starts once without its second disk. No empty log takes the place of what is there.</summary>
public sealed class MissingDirectoryTests : IDisposable
{
    private readonly TestBroker _broker = new(("log.dirs", "/a,/b"), ("unclean.leader.election.enable", "true"));

    public MissingDirectoryTests()
    {
        _broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", 2);
            await connection.ProduceAsync("t", Batches.Of("kept"), partition: 0);
            await connection.ProduceAsync("t", Batches.Of("kept"), partition: 1);
            await _broker.Delay(TimeSpan.FromSeconds(1));
        });
        _broker.Stop();
    }

    [Theory]
    [InlineData("/b", "/unmounted")]
    [InlineData("/b/meta.properties", "/b/unreadable")]
    public void Its_partitions_stay_offline_and_return_with_it(string path, string away)
    {
        _broker.Machine.Disk.Rename(path, away);
        _broker.Start();
        Assert.Equal(["kept", "offline"], Read().Order(StringComparer.Ordinal));
        _broker.Stop();

        _broker.Machine.Disk.DeleteDirectory(path);
        _broker.Machine.Disk.Rename(away, path);
        _broker.Start();
        Assert.Equal(["kept", "kept"], Read());
    }

    [Fact]
    public void The_log_names_the_election_that_goes_on_without_it()
    {
        _broker.Machine.Disk.DeleteDirectory("/b");
        _broker.Start();
        Assert.Contains("elect-leader --unclean", Assert.Single(_broker.Log, entry => entry.EventId == EventIds.DirectoryMissing).Message);
        _broker.Run(connection => connection.CallAsync(new ElectLeadersRequest { ElectionType = 1, TopicPartitions = null }, version: 2));
        Assert.Equal(["", "kept"], Read().Order(StringComparer.Ordinal));
    }

    private List<string> Read()
    {
        var seen = new List<string>();
        _broker.Run(async connection =>
        {
            await _broker.Delay(TimeSpan.FromSeconds(5));
            foreach (var partition in (int[])[0, 1])
            {
                var read = (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0, partition), version: 12)).Only();
                seen.Add(read.ErrorCode == ErrorCode.None ? string.Concat(Batches.ValuesOf(read.Records)) : "offline");
            }
        });
        return seen;
    }

    public void Dispose() => _broker.Dispose();
}
