using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.RocketMq;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>Connects RocketMQ clients to test nodes, and checks their responses.</summary>
internal static class RocketMqRequests
{
    /// <summary>The settings of <see cref="AclRequests.WithLogins"/>, with a RocketMQ listener that requires signatures.</summary>
    public static (string Key, string Value)[] Signed => [.. AclRequests.WithLogins, SignedListener];

    public static (string Key, string Value) SignedListener => ("rocketmq.listeners", $"SASL_PLAINTEXT://:{RocketMqClient.Port}");

    public static async Task<RocketMqClient> OpenRocketMqAsync(this TestBroker broker, string id = "client", string? user = null) =>
        new(await broker.OpenChannelAsync(RocketMqClient.Port), broker.ClientTime, id) { Credentials = user is null ? null : (user, "p") };

    public static async Task<RocketMqClient> OpenRocketMqAsync(this TestCluster cluster, int node, string id = "client") =>
        new(await cluster.OpenChannelAsync(node, RocketMqClient.Port), cluster.ClientTime, id);

    public static void RunRocketMq(this TestBroker broker, Func<RocketMqClient, Task> scenario, string? user = null) =>
        broker.Run(async () =>
        {
            using var client = await broker.OpenRocketMqAsync(user: user);
            await scenario(client);
        });

    /// <summary>Sends one message for each delay level to a new topic, sends it back at that level, and commits the offset.</summary>
    public static async Task FailAsync(this RocketMqClient client, string group, string topic, params int[] levels)
    {
        foreach (var (offset, level) in levels.Index())
        {
            await client.SendAsync(topic, $"level {level}");
            await client
                .CallAsync(RequestCode.SendBack, $"group={group} originTopic={topic} offset={offset} delayLevel={level}")
                .ExpectAsync();
        }

        await client.CommitAsync(group, topic, levels.Length);
    }

    /// <summary>Connects a new producer for one check-back interval, and commits the half messages of a topic.</summary>
    public static async Task CommitOnCheckBackAsync(this TestCluster cluster, string topic)
    {
        using var producer = await cluster.OpenRocketMqAsync(1, "producer");
        await producer
            .CallAsync(RequestCode.Heartbeat, "", """{"clientID":"producer","producerDataSet":[{"groupName":"producers"}]}""")
            .ExpectAsync();
        await cluster.Delay(TimeSpan.FromSeconds(31));
        foreach (var checkBack in producer.Pushed.FindAll(pushed => pushed.Optional("topic") == topic))
            await producer.EndAsync(checkBack, commits: true).ExpectAsync();
        await cluster.Delay(TimeSpan.FromSeconds(1));
    }

    /// <summary>Sets a topic setting, or deletes it if the value is null.</summary>
    public static async Task<ErrorCode> TrySetAsync(this TestConnection kafka, string topic, string key, string? value)
    {
        var change = new IncrementalAlterConfigsRequest { Resources = [new() { ResourceType = 2, ResourceName = topic }] };
        change.Resources[0].Configs =
        [
            new()
            {
                Name = key,
                Value = value,
                ConfigOperation = (sbyte)(value is null ? 1 : 0),
            },
        ];
        return (await kafka.CallAsync(change, 1)).Responses[0].ErrorCode;
    }

    /// <summary>Asserts the code of a response, and a part of its remark.</summary>
    public static async Task<Command> ExpectAsync(this Task<Command> call, ResponseCode code = ResponseCode.Success, string remark = "")
    {
        var response = await call;
        Assert.True(response.Code == (int)code, $"Expected {code}, but got {(ResponseCode)response.Code}: {response.Remark}");
        Assert.Contains(remark, response.Remark ?? "", StringComparison.Ordinal);
        return response;
    }
}
