using System.Text.Json;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Golden;
using LogCluster.Golden.Batches;
using LogCluster.Golden.DataDirectories;
using LogCluster.Protocol;
using LogCluster.Simulation.Reloads;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>Loads the groups from data directories that Kafka wrote, and compares them with what Kafka reported.</summary>
public sealed class GoldenGroupsTests
{
    [Theory]
    [InlineData("single/single", "single/expected")]
    [InlineData("killed/killed", "killed/expected/killed")]
    [InlineData("cluster/cluster", "cluster/expected/cluster")]
    public void Groups_written_by_kafka_are_loaded(string archive, string expected)
    {
        var folder = Path.Combine(GoldenFiles.Root, "datadirs");
        using var opened = new OpenedArchive(Path.Combine(folder, $"{archive}.tar.gz"), Path.Combine(folder, expected));
        var shards = GoldenShards.Load(opened, "__consumer_offsets", () =>
            new GroupStateMachine(0, new GroupSettings(), new ReplayContext(failure => throw failure))
        );
        Assert.All(shards.Index(), shard =>
            Assert.All(shard.Item.Table.All, entry => Assert.Equal(shard.Index, KeyPartitioner.PartitionOf(entry.Id, shards.Count)))
        );
        var entries = shards.SelectMany(shard => shard.Table.All).ToDictionary(entry => entry.Id, StringComparer.Ordinal);

        var reported = opened.Expected("groups").ToList();
        Assert.Equal(
            reported.Select(line => line.Text("group")).Order(StringComparer.Ordinal),
            entries.Values.Where(entry => entry.Group is not null).Select(entry => entry.Id).Order(StringComparer.Ordinal)
        );
        Assert.All(reported, line => CompareGroup(line, entries[line.Text("group")]));

        // Share groups do not commit offsets.
        var committed = opened
            .Expected("committed-offsets")
            .Where(line => !line.TryGetProperty("share", out _))
            .Select(Line)
            .Order(StringComparer.Ordinal);
        Assert.Equal(
            committed,
            entries
                .Values.SelectMany(entry =>
                    entry.Offsets.All.Select(offset =>
                        Line(
                            entry.Id,
                            offset.Topic,
                            offset.Partition,
                            offset.Offset.Offset,
                            offset.Offset.LeaderEpoch.Value,
                            offset.Offset.Metadata
                        )
                    )
                )
                .Order(StringComparer.Ordinal)
        );
    }

    private static void CompareGroup(JsonElement reported, GroupEntry entry)
    {
        var id = reported.Text("group");
        if (reported.Text("type") != "Classic")
        {
            Assert.Equal(
                (id, reported.Text("type").ToLowerInvariant(), reported.Text("protocolType"), reported.Text("state")),
                (id, entry.Group!.Type, entry.Group.ListedProtocolType, entry.Group.StateName)
            );
            return;
        }

        var group = (ClassicGroup)entry.Group!;
        Assert.Equal(
            (id, reported.Text("state"), reported.Text("protocolType"), reported.Text("assignor")),
            (id, group.State.ToString(), group.ProtocolType ?? "", group.Protocol ?? "")
        );
        Assert.Equal(reported.GetProperty("simple").GetBoolean(), group.IsSimple);
        var members = reported
            .GetProperty("members")
            .EnumerateArray()
            .Select(member =>
                $"{member.Text("memberId")} {member.GetProperty("instanceId").GetString()} {member.Text("clientId")} "
                + $"{member.Text("host")} "
                + string.Join(
                    ',',
                    member.GetProperty("assignment").EnumerateArray().Select(one => one.GetString()).Order(StringComparer.Ordinal)
                )
            );
        Assert.Equal(
            members.Order(StringComparer.Ordinal),
            group
                .Members.Select(member =>
                    $"{member.Id} {member.InstanceId} {member.ClientId} {member.ClientHost} "
                    + $"{string.Join(',', AssignmentOf(member.Assignment).Order(StringComparer.Ordinal))}"
                )
                .Order(StringComparer.Ordinal)
        );
    }

    private static IEnumerable<string> AssignmentOf(ReadOnlyMemory<byte> bytes)
    {
        var reader = new WireReader(bytes);
        var assignment = VersionPrefix.Read<ConsumerProtocolAssignment>(ref reader, out _);
        Assert.False(reader.Failed);
        return [.. assignment.AssignedPartitions.SelectMany(topic => topic.Partitions.Select(partition => $"{topic.Topic}-{partition}"))];
    }

    private static string Line(JsonElement reported) =>
        Line(
            reported.Text("group"),
            reported.Text("topic"),
            reported.GetProperty("partition").GetInt32(),
            reported.GetProperty("offset").GetInt64(),
            reported.GetProperty("leaderEpoch").ValueKind == JsonValueKind.Null ? -1 : reported.GetProperty("leaderEpoch").GetInt32(),
            reported.Text("metadata")
        );

    private static string Line(string group, string topic, int partition, long offset, int leaderEpoch, string metadata) =>
        $"{group} {topic}-{partition} {offset} {leaderEpoch} {metadata}";
}
