using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker.Tests.Logging;

/// <summary>Clients read and change the levels of a node's log through the broker loggers (KIP-412).</summary>
public sealed class BrokerLoggerTests
{
    [Fact]
    public void Clients_change_the_levels_while_the_node_runs()
    {
        using var broker = new TestBroker(("logcluster.log.level", "warn"), ("logcluster.log.levels", "storage:error"));
        var node = broker.Node.Self.Value.ToString();
        broker.Run(async connection =>
        {
            Assert.Equal(
                [
                    "root=WARN",
                    "node=WARN",
                    "controller=WARN",
                    "storage=ERROR",
                    "replication=WARN",
                    "groups=WARN",
                    "network=WARN",
                    "transactions=WARN",
                    "audit=WARN",
                ],
                await DescribeAsync(connection, node)
            );
            Assert.DoesNotContain(broker.Log, entry => entry.Level < LogLevel.Warning);

            Assert.Equal(
                ErrorCode.None,
                (
                    await AlterAsync(connection, node, ("root", ConfigOperation.Set, "INFO"), ("controller", ConfigOperation.Set, "DEBUG"))
                ).ErrorCode
            );
            Assert.Equal(
                [
                    "root=INFO",
                    "node=INFO",
                    "controller=DEBUG",
                    "storage=ERROR",
                    "replication=INFO",
                    "groups=INFO",
                    "network=INFO",
                    "transactions=INFO",
                    "audit=INFO",
                ],
                await DescribeAsync(connection, node)
            );
            Assert.Contains(broker.Log, entry => entry.Message == "A client set the log level of controller to DEBUG");

            Assert.Equal(ErrorCode.None, (await AlterAsync(connection, node, ("controller", ConfigOperation.Delete, null))).ErrorCode);
            Assert.Contains("controller=INFO", await DescribeAsync(connection, node));
        });
    }

    [Theory]
    [InlineData(
        "root",
        ConfigOperation.Set,
        "LOUD",
        ErrorCode.InvalidConfig,
        "Cannot set the log level of root to LOUD as it is not a supported log level. "
            + "Valid log levels are FATAL, ERROR, WARN, INFO, DEBUG, TRACE"
    )]
    [InlineData("kafka.server", ConfigOperation.Set, "INFO", ErrorCode.InvalidConfig, "Logger kafka.server does not exist!")]
    [InlineData("root", ConfigOperation.Delete, null, ErrorCode.InvalidRequest, "Removing the log level of the root logger is not allowed")]
    [InlineData(
        "root",
        ConfigOperation.Append,
        "INFO",
        ErrorCode.InvalidRequest,
        "APPEND operation is not allowed for the BROKER_LOGGER resource"
    )]
    public void A_wrong_change_is_rejected_and_changes_nothing(
        string logger,
        ConfigOperation operation,
        string? value,
        ErrorCode error,
        string message
    )
    {
        using var broker = new TestBroker();
        var node = broker.Node.Self.Value.ToString();
        broker.Run(async connection =>
        {
            var refused = await AlterAsync(connection, node, ("groups", ConfigOperation.Set, "TRACE"), (logger, operation, value));
            Assert.Equal((error, message), (refused.ErrorCode, refused.ErrorMessage));
            Assert.Contains("groups=INFO", await DescribeAsync(connection, node));
        });
    }

    private static async Task<List<string>> DescribeAsync(TestConnection connection, string node)
    {
        var request = new DescribeConfigsRequest
        {
            Resources = [new() { ResourceType = ConfigResource.BrokerLoggerType, ResourceName = node }],
        };
        var result = (await connection.CallAsync(request, version: 4)).Results[0];
        Assert.Equal(ErrorCode.None, result.ErrorCode);
        return result.Configs.ConvertAll(config => $"{config.Name}={config.Value}");
    }

    private static async Task<IncrementalAlterConfigsResponse.AlterConfigsResourceResponse> AlterAsync(
        TestConnection connection,
        string node,
        params (string Logger, ConfigOperation Operation, string? Level)[] changes
    )
    {
        var request = new IncrementalAlterConfigsRequest
        {
            Resources =
            [
                new()
                {
                    ResourceType = ConfigResource.BrokerLoggerType,
                    ResourceName = node,
                    Configs =
                    [
                        .. changes.Select(change => new IncrementalAlterConfigsRequest.AlterableConfig
                        {
                            Name = change.Logger,
                            ConfigOperation = (sbyte)change.Operation,
                            Value = change.Level,
                        }),
                    ],
                },
            ],
        };
        return (await connection.CallAsync(request, version: 1)).Responses[0];
    }
}
