using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.SettingEffects;

/// <summary>The effects of the keys for consumer, streams or share groups.</summary>
internal sealed class ModernGroupEffects(string type)
{
    private const string NoDelay = "group.streams.initial.rebalance.delay.ms=0";

    public static IEnumerable<KeyEffect> All
    {
        get
        {
            var (consumer, streams) = (new ModernGroupEffects("consumer"), new ModernGroupEffects("streams"));
            var share = new ModernGroupEffects("share");
            return
            [
                .. consumer.Common,
                .. share.Common,
                new("group.share.min.delivery.count.limit", "4", share.Accepts("delivery.count.limit", "3"), false),
                new("group.share.max.delivery.count.limit", "20", share.Accepts("delivery.count.limit", "20"), true),
                new("group.share.min.partition.max.record.locks", "500", share.Accepts("partition.max.record.locks", "499"), false),
                new("group.share.max.partition.max.record.locks", "9000", share.Accepts("partition.max.record.locks", "9000"), true),
                new("group.share.min.record.lock.duration.ms", "1000", share.Accepts("record.lock.duration.ms", "1000"), true),
                new("group.share.max.record.lock.duration.ms", "90000", share.Accepts("record.lock.duration.ms", "90000"), true),
                .. streams.Common,
                new(
                    "group.coordinator.rebalance.protocols",
                    "classic",
                    consumer.Last(1, member => member.Error),
                    ErrorCode.UnsupportedVersion
                ),
                new("group.consumer.assignors", "uniform", consumer.Last(1, member => member.Error), ErrorCode.UnsupportedAssignor),
                new("group.consumer.migration.policy", "disabled", consumer.MigrateAsync, ErrorCode.GroupIdNotFound),
                new("group.streams.initial.rebalance.delay.ms", "0", streams.Last(1, member => member.Epoch), 2),
                new("group.streams.max.standby.replicas", "3", streams.Accepts("num.standby.replicas", "3"), true),
                new(
                    "group.streams.num.standby.replicas",
                    "1",
                    streams.Last(2, member => member.Streams!.StandbyTasks!.Count),
                    1,
                    NoDelay,
                    "group.streams.assignment.interval.ms=0"
                ),
                new(
                    "group.streams.rack.aware.assignment.tags",
                    "zone",
                    streams.Last(1, member => member.Streams!.Status!.Count),
                    1,
                    NoDelay
                ),
            ];
        }
    }

    private KeyEffect[] Common =>
        [
            new($"group.{type}.heartbeat.interval.ms", "7000", Last(1, member => member.IntervalMs), 7000, NoDelay),
            new($"group.{type}.session.timeout.ms", "60000", DeleteAfterSilenceAsync, ErrorCode.NonEmptyGroup),
            new($"group.{type}.max.size", "1", Last(2, member => member.Error), ErrorCode.GroupMaxSizeReached),
            new($"group.{type}.assignment.interval.ms", "0", Last(2, member => member.Epoch), 3, NoDelay),
            new(
                $"group.{type}.assignor.offload.enable",
                "false",
                Last(101, member => member.Epoch == 102, partitions: 100),
                true,
                NoDelay,
                $"group.{type}.assignment.interval.ms=0"
            ),
            new($"group.{type}.min.heartbeat.interval.ms", "100", Accepts("heartbeat.interval.ms", "100"), true),
            new($"group.{type}.max.heartbeat.interval.ms", "20000", Accepts("heartbeat.interval.ms", "20000"), true),
            new($"group.{type}.min.session.timeout.ms", "6000", Accepts("session.timeout.ms", "6000"), true),
            new($"group.{type}.max.session.timeout.ms", "90000", Accepts("session.timeout.ms", "90000"), true),
            new($"group.{type}.min.assignment.interval.ms", "500", Accepts("assignment.interval.ms", "499"), false),
            new($"group.{type}.max.assignment.interval.ms", "20000", Accepts("assignment.interval.ms", "20000"), true),
        ];

    private Probe Accepts(string key, string value) =>
        async trial =>
        {
            var request = new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = ConfigResource.GroupType,
                        ResourceName = "g",
                        Configs = [new() { Name = $"{type}.{key}", Value = value }],
                    },
                ],
            };
            return (await trial.CallAsync(request, version: 1)).Responses[0].ErrorCode == ErrorCode.None;
        };

    /// <summary>What the last of some members sees when it joins.</summary>
    private Probe Last(int members, Func<Joined, object> measure, int partitions = 1) =>
        trial =>
            trial.UseAsync(async connection =>
            {
                var group = await NewGroupAsync(trial, connection, partitions);
                for (var i = 1; i < members; i++)
                    await JoinAsync(connection, group, $"member-{i}");
                return measure(await JoinAsync(connection, group, "last"));
            });

    private Task<object> DeleteAfterSilenceAsync(Trial trial) =>
        trial.UseAsync<object>(async connection =>
        {
            var group = await NewGroupAsync(trial, connection, partitions: 1);
            await JoinAsync(connection, group, "silent");
            await trial.WaitAsync(50);
            return (await connection.CallAsync(new DeleteGroupsRequest { GroupsNames = [group] }, version: 3)).Results[0].ErrorCode;
        });

    private Task<object> MigrateAsync(Trial trial) =>
        trial.UseAsync<object>(async connection =>
        {
            var group = await NewGroupAsync(trial, connection, partitions: 1);
            await connection.JoinAsync(GroupRequests.Join(group));
            return (await JoinAsync(connection, group, "new")).Error;
        });

    /// <summary>A group reads the topic of its own name.</summary>
    private static async Task<string> NewGroupAsync(Trial trial, TestConnection connection, int partitions)
    {
        var group = trial.NewName();
        if (trial.OfNewGroups is var (key, value))
            await trial.ChangeAsync(ConfigResource.GroupType, group, key, value);
        await connection.CreateTopicAsync(group, partitions);
        await connection.CreateTopicAsync($"{group}-changelog", partitions);
        await connection.FindCoordinatorAsync(group);
        return group;
    }

    private async Task<Joined> JoinAsync(TestConnection connection, string group, string member)
    {
        if (type == "share")
        {
            var share = await connection.CallAsync(
                new ShareGroupHeartbeatRequest
                {
                    GroupId = group,
                    MemberId = member,
                    SubscribedTopicNames = [group],
                },
                version: 1
            );
            // The states of its partitions cost a share group one more epoch.
            return new(share.ErrorCode, share.MemberEpoch - 1, share.HeartbeatIntervalMs, null);
        }

        if (type == "consumer")
        {
            var consumer = await connection.CallAsync(
                new ConsumerGroupHeartbeatRequest
                {
                    GroupId = group,
                    MemberId = member,
                    RebalanceTimeoutMs = 60_000,
                    SubscribedTopicNames = [group],
                    ServerAssignor = "range",
                    TopicPartitions = [],
                },
                version: 1
            );
            return new(consumer.ErrorCode, consumer.MemberEpoch, consumer.HeartbeatIntervalMs, null);
        }

        var part = new StreamsGroupHeartbeatRequest.Subtopology
        {
            SubtopologyId = "0",
            SourceTopics = [group],
            StateChangelogTopics = [new() { Name = $"{group}-changelog" }],
        };
        var streams = await connection.CallAsync(
            new StreamsGroupHeartbeatRequest
            {
                GroupId = group,
                MemberId = member,
                ProcessId = member,
                RebalanceTimeoutMs = 60_000,
                Topology = new() { Subtopologies = [part] },
                ActiveTasks = [],
                StandbyTasks = [],
                WarmupTasks = [],
            },
            version: 1
        );
        return new(streams.ErrorCode, streams.MemberEpoch, streams.HeartbeatIntervalMs, streams);
    }

    private sealed record Joined(ErrorCode Error, int Epoch, int IntervalMs, StreamsGroupHeartbeatResponse? Streams);
}
