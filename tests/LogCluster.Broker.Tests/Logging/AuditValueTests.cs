using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Logging;

/// <summary>The values and extents that the audit log records with a change.</summary>
public sealed class AuditValueTests : IDisposable
{
    private readonly MessageBroker _node = new();

    [Fact]
    public void A_setting_is_logged_with_its_old_and_new_value_also_if_a_replacement_removes_it()
    {
        _node.Create("orders", ("retention.ms", "5000"));
        _node.Configure(ConfigResource.TopicType, "orders", ("retention.ms", "61234"));
        var replacement = new AlterConfigsRequest
        {
            Resources =
            [
                new()
                {
                    ResourceType = ConfigResource.TopicType,
                    ResourceName = "orders",
                    Configs = [new() { Name = "segment.ms", Value = "70000" }],
                },
            ],
        };
        _node.Call(replacement, 2);

        AssertLogged("configured topic/orders: retention.ms from '5000' to '61234'");
        AssertLogged("configured topic/orders: segment.ms from unset to '70000'");
        AssertLogged("configured topic/orders: retention.ms from '61234' to unset");
    }

    [Fact]
    public void A_trim_is_logged_with_its_offset()
    {
        _node.Create("orders");
        _node.Produce("orders", new TextRecord("", "a"), new TextRecord("", "b"), new TextRecord("", "c"));
        Assert.Equal(ErrorCode.None, _node.Trim("orders", 2));
        AssertLogged("deleted records of topic/orders, partition 0, before offset 2");
    }

    [Fact]
    public void Cancelled_messages_are_logged_up_to_a_limit_and_then_counted()
    {
        _node.Create("later", ("exchange.type", "fanout"));
        _node.Produce(
            "later",
            Enumerable.Range(0, 130).Select(id => new TextRecord("", "", ("x-message-id", $"m{id}"), ("x-action", "cancel")))
        );
        _node.Wait(61);
        AssertLogged("cancelled the message 'm0' in topic/later");
        AssertLogged("30 more message cancellations by User:ANONYMOUS");
    }

    public void Dispose() => _node.Dispose();

    private void AssertLogged(string text) => Assert.Contains(_node.Broker.Log, line => $"{line}".Contains(text, StringComparison.Ordinal));
}
