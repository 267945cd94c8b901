using LogCluster.Admin.Amqp;
using LogCluster.Admin.Health;
using LogCluster.Admin.Nodes;

namespace LogCluster.Cli.Tests.Health;

public sealed class SubscriptionHealthTests
{
    [Theory]
    [InlineData(0, 60, false, typeof(Finding.SubscriptionAbandoned))]
    [InlineData(0, 40, false, null)]
    [InlineData(1, 60, false, null)]
    [InlineData(1, 0, true, typeof(Finding.SubscriberSlow))]
    public void Only_a_large_unattended_or_a_full_subscription_is_reported(int consumers, long bytes, bool isFull, Type? expected)
    {
        var queue = new AmqpQueueRow("/", "amq.sub.shop.audit", "audit", "audit")
        {
            Figures = new(Ready: 1, Unacknowledged: 0, consumers),
            Arguments = [],
            Policy = null,
            MissingExchange = null,
            Limit = default,
            Consumers = [],
            Subscription = new("prices", "audit", "shop", "", IsDurable: !isFull, IsShared: false),
            IsFull = isFull,
        };
        var disk = new LogDirectoryInfo(new(1), "/data", default, TotalBytes: 1_000, FreeBytes: 900, [new(new("audit", 0), bytes)]);

        Assert.Equal(expected, SubscriptionChecks.Find([queue], [disk]).SingleOrDefault()?.GetType());
    }

    [Theory]
    [InlineData("topic://prices", false, true)]
    [InlineData("jobs?consumer.prefetchSize=16", true, true)]
    [InlineData("a,b", true, true)]
    [InlineData("a,b", false, false)]
    [InlineData("java:/jms/jobs", true, false)]
    public void A_queue_whose_name_means_another_address_is_reported(string name, bool isAutoCreated, bool isReported)
    {
        var queue = QueueOf(name, isAutoCreated);

        Assert.Equal(isReported, SubscriptionChecks.Find([queue], []).SingleOrDefault() is Finding.QueueNameShadowed);
    }

    [Fact]
    public void A_queue_that_collects_the_messages_of_a_subscribed_topic_is_reported()
    {
        var stray = QueueOf("prices", isAutoCreated: true) with { Figures = new(Ready: 1, 0, 0) };
        var subscriber = QueueOf("audit", isAutoCreated: false) with { Subscription = new("prices", "", "", "", false, false) };

        Assert.Empty(SubscriptionChecks.Find([stray], []));
        Assert.IsType<Finding.TopicShadowed>(Assert.Single(SubscriptionChecks.Find([stray, subscriber], [])));
    }

    [Fact]
    public void An_automatic_dead_letter_queue_with_messages_is_a_warning()
    {
        var empty = QueueOf("jobs.DLQ", isAutoCreated: true) with { IsAutomaticDeadLetterQueue = true };

        Assert.Empty(SubscriptionChecks.Find([empty], []));
        var finding = Assert.Single(SubscriptionChecks.Find([empty with { Figures = new(Ready: 2, 0, 0) }], []));
        Assert.Equal((new Finding.DeadLettersParked("jobs.DLQ", "/", 2), true), (finding, finding.IsWarning));
    }

    private static AmqpQueueRow QueueOf(string name, bool isAutoCreated) =>
        new("/", name, "jobs", "jobs")
        {
            Figures = new(0, 0, 0),
            Arguments = isAutoCreated ? ["x-auto-created=true"] : [],
            Policy = null,
            MissingExchange = null,
            Limit = default,
            Consumers = [],
        };
}
