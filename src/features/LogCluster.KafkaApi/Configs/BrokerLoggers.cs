using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging;

namespace LogCluster.KafkaApi.Configs;

/// <summary>
/// Describes and changes this node's log levels through the configuration APIs (KIP-412). Changes apply immediately, and last until the
/// node stops.
/// </summary>
internal static partial class BrokerLoggers
{
    public static List<DescribeConfigsResponse.DescribeConfigsResourceResult> Describe(LogLevels levels, ConfigEntries entries) =>
        [
            .. levels
                .All.Where(logger => entries.IsWanted(logger.Logger))
                .Select(logger => new DescribeConfigsResponse.DescribeConfigsResourceResult
                {
                    Name = logger.Logger,
                    Value = logger.Level,
                    ConfigSource = (sbyte)ConfigSource.DynamicBrokerLogger,
                    Documentation = "",
                }),
        ];

    /// <summary>Applies all logger changes of a request, or none. Returns null on success.</summary>
    public static Fault? Change(
        NodeLogging logging,
        IReadOnlyList<IncrementalAlterConfigsRequest.AlterableConfig> changes,
        bool validateOnly
    )
    {
        foreach (var change in changes)
        {
            if (FaultOf(change) is { } fault)
                return fault;
        }

        if (validateOnly)
            return null;
        foreach (var change in changes)
        {
            if (change.ConfigOperation == (sbyte)ConfigOperation.Delete)
                logging.Levels.Reset(change.Name);
            else
                logging.Levels.TrySet(change.Name, change.Value!);
            LogLevelChanged(logging.Of(LogArea.Node), change.Name, logging.Levels.All.First(logger => logger.Logger == change.Name).Level);
        }

        return null;
    }

    private static Fault? FaultOf(IncrementalAlterConfigsRequest.AlterableConfig change)
    {
        var operation = (ConfigOperation)change.ConfigOperation;
        if (operation is not (ConfigOperation.Set or ConfigOperation.Delete))
            return new Fault(
                ErrorCode.InvalidRequest,
                $"{operation.ToString().ToUpperInvariant()} operation is not allowed for the BROKER_LOGGER resource"
            );
        if (!LogLevels.Exists(change.Name))
            return new Fault(ErrorCode.InvalidConfig, $"Logger {Excerpt.Of(change.Name)} does not exist!");
        if (operation == ConfigOperation.Delete)
            return change.Name == LogLevels.Root
                ? new Fault(ErrorCode.InvalidRequest, $"Removing the log level of the {LogLevels.Root} logger is not allowed")
                : null;
        return LogLevels.IsLevel(change.Value!)
            ? null
            : new Fault(
                ErrorCode.InvalidConfig,
                $"Cannot set the log level of {change.Name} to {Excerpt.Of(change.Value!)} as it is not a supported log level. "
                    + $"Valid log levels are {string.Join(", ", LogLevels.ValidLevels)}"
            );
    }

    [LoggerMessage(
        EventId = EventIds.LevelChanged,
        Level = LogLevel.Information,
        Message = "A client set the log level of {Logger} to {NewLevel}"
    )]
    private static partial void LogLevelChanged(ILogger output, string logger, string newLevel);
}
