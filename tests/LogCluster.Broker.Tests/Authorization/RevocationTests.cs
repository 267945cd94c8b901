using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Authorization;

/// <summary>
/// The access matrix over time. A user with all permissions sets up each kind of standing work. Then it loses each permission in turn, and
/// we watch what still flows into the topic "out". A new kind of work needs a row here.
/// </summary>
[Trait("Category", "Slow")]
public sealed class RevocationTests : IDisposable
{
    private static readonly Acl[] Permissions =
    [
        .. from resource in new[] { Resource.Topic(Worker.Topic), Resource.Topic("x"), Resource.Topic("out"), Resource.Group(Worker.Group) }
        from operation in new[] { AclOperation.Read, AclOperation.Write, AclOperation.Create, AclOperation.AlterConfigs }
        select Allow(operation, resource, "shop"),
    ];

    private readonly MessageBroker _node = new(WithLogins) { User = "admin" };

    [Theory]
    [InlineData("exchange.bindings", "Read x", "Write out")]
    [InlineData("exchange.alternate.topic", "Read x", "Write out")]
    [InlineData("exchange.deadletter.topic", "Read x", "Write out")]
    [InlineData("exchange.check.topic", "Read x", "Write out")]
    [InlineData("source", "Read jobs", "Read x", "Write out")]
    [InlineData("source for the binding of another user", "Read jobs")]
    [InlineData("binding to the source of another user", "Read jobs", "Read x", "Write out")]
    [InlineData("dead letters", "Write out")]
    [InlineData("dead letters with copies", "Read jobs", "Write out")]
    [InlineData("cron", "Write x")]
    public void Work_waits_while_its_owner_lacks_a_right_and_loses_nothing(string work, params string[] needed)
    {
        _node.Grant(Permissions);
        _node.Create(Worker.Topic);
        _node.Create("out", ("errors.deadletterqueue.group.enable", "true"));
        var feed = SetUp(work);
        // The owner must come back from the disk.
        _node.Restart();
        var stopping = new List<string>();
        foreach (var right in Permissions)
        {
            _node.Revoke(right);
            _node.Wait(1);
            var before = _node.Read("out").Count;
            feed?.Invoke();
            _node.Wait(4);
            var hasStopped = _node.Read("out").Count == before;
            if (hasStopped)
                stopping.Add($"{right.Operation} {right.Name}");
            Assert.Equal(hasStopped, WaitReasons().Contains("may not", StringComparison.Ordinal));
            _node.Grant(right);
            _node.Wait(8);
            Assert.InRange(_node.Read("out").Count - before, 1, feed is null ? 13 : 1);
        }

        Assert.Equal(needed, stopping);
    }

    public void Dispose() => _node.Dispose();

    /// <summary>Returns the action that should bring one more record; null if the work needs none.</summary>
    private Action? SetUp(string work)
    {
        (string, string?) fanout = ("exchange.type", "fanout");
        if (work.StartsWith("exchange.", StringComparison.Ordinal))
        {
            _node.As("shop", () =>
                _node.Create("x", fanout, (work, "out"), ("exchange.check.interval.ms", "1000"), ("exchange.check.attempts", "1"))
            );
            var action = work == "exchange.check.topic" ? "prepare" : "replace";
            return () => _node.Produce("x", new TextRecord("k", "v", (QueueHeaders.MessageId, "1"), (QueueHeaders.Action, action)));
        }

        if (work == "cron")
        {
            _node.Create("x", fanout, ("exchange.bindings", "out"));
            var forged = (QueueHeaders.CronAuthor, "User:admin at client");
            _node.As("shop", () =>
                _node.Produce("x", new TextRecord("k", "v", (QueueHeaders.MessageId, "1"), (QueueHeaders.Cron, "* * * * * *"), forged))
            );
            return null;
        }

        if (work.StartsWith("dead letters", StringComparison.Ordinal))
        {
            _node.As("shop", () =>
                _node.Configure(
                    ConfigResource.GroupType,
                    Worker.Group,
                    ("share.record.ttl.ms", "1"),
                    ("errors.deadletterqueue.topic.name", "out"),
                    ("errors.deadletterqueue.copy.record.enable", work == "dead letters" ? "false" : "true")
                )
            );
            Assert.Empty(new Worker(_node).Fetch());
        }
        else
        {
            _node.As(work.StartsWith("binding", StringComparison.Ordinal) ? "admin" : "shop", () =>
                _node.Create("x", fanout, (ExchangeSource.Key, "jobs:0-1000"))
            );
            _node.As(work.StartsWith("source for", StringComparison.Ordinal) ? "admin" : "shop", () =>
                _node.Configure(ConfigResource.TopicType, "x", ("exchange.bindings", "out"))
            );
        }

        return () => _node.Produce(Worker.Topic, new TextRecord("k", "v"));
    }

    /// <summary>The reasons that <c>logctl health</c> would show.</summary>
    private string WaitReasons()
    {
        if (_node.Broker.Node.Part<ExchangePart>().Led.All.SingleOrDefault() is { } exchange)
            return string.Concat(exchange.LastReport.WaitReasons);
        var described = _node.Call(new DescribeShareGroupOffsetsRequest { Groups = [new() { GroupId = Worker.Group, Topics = null }] }, 1);
        return VersionPrefix.Decode<QueueNotes>(described.Groups[0].Topics[0].Partitions[0].Notes)!.WaitReason;
    }
}
