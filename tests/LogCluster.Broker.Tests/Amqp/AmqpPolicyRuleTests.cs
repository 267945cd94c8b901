using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Broker.Tests.Amqp;

public sealed class AmqpPolicyRuleTests
{
    private readonly Topology _topology = new();
    private readonly Random _random = new(1);

    [Fact]
    public void The_highest_policy_counts_and_of_two_limits_the_lower()
    {
        var general = Add(
            new PolicyRecord
            {
                Pattern = @"^(?!amq\.)",
                Definition = Of(Field.Of("message-ttl", 5), Field.Of("dead-letter-exchange", "all")),
            }
        );
        var queue = new QueueRecord
        {
            Id = Uuid.Random(_random),
            Name = "orders",
            Arguments = Of(Field.Of("x-message-ttl", 7), Field.Of("x-dead-letter-exchange", "own")),
        };
        Apply(queue.Id, queue);
        Assert.Equal((5, "own", null), Options());
        var special = Add(
            new PolicyRecord
            {
                Pattern = "der",
                Priority = 1,
                Definition = Of(Field.Of("max-length", 3)),
            }
        );
        Add(
            new PolicyRecord
            {
                VirtualHost = "other",
                Priority = 2,
                Definition = Of(Field.Of("max-length", 1)),
            }
        );
        Assert.Equal((7, "own", 3), Options());
        Apply(special, null);
        Assert.Equal((5, "own", null), Options());
        Apply(general, null);
        Assert.Equal((7, "own", null), Options());

        (long?, string?, long?) Options() =>
            _topology
                .Queues.Select(one =>
                    (one.Options.Declaration.TtlMs, one.Options.DeadLetterExchange, one.Options.Declaration.Length?.CountMax)
                )
                .Single();
    }

    [Theory]
    [InlineData("(", "expires", 1, "regular expression")]
    [InlineData("", "expires", 0, "positive")]
    [InlineData("", "federation-upstream", 1, "does not support")]
    public void A_policy_that_would_not_work_is_refused(string pattern, string key, int value, string reason) =>
        Assert.Contains(
            reason,
            Assert.Throws<AmqpException>(() => Add(new() { Pattern = pattern, Definition = Of(Field.Of(key, value)) })).Message
        );

    [Theory]
    [InlineData("dead", "admin")]
    [InlineData("", "tenant")]
    public void A_policy_lends_its_rights_only_to_a_way_that_it_names(string exchange, string owner) =>
        Assert.Equal(
            owner,
            new QueueOptions(
                new() { Owner = "tenant" },
                new(new() { Owner = "admin", Definition = Of(Field.Of("dead-letter-exchange", exchange)) })
            ).DeadLetterOwner
        );

    private static ReadOnlyMemory<byte> Of(params Field[] fields) => FieldTable.Of(fields).Bytes;

    private Uuid Add(PolicyRecord policy)
    {
        (policy.Id, policy.ApplyTo) = (Uuid.Random(_random), "queues");
        AmqpPolicy.Check(policy);
        Apply(policy.Id, policy);
        return policy.Id;
    }

    private void Apply(Uuid id, IMessage? value)
    {
        var record = Topology.RecordOf(id, value);
        _topology.Apply((record.Key ?? default).Span, (record.Value ?? default).Span);
    }
}
