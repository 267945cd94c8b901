using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging;

namespace LogCluster.KafkaApi.Groups;

/// <summary>Checks whether a group type is enabled by its feature level. Thread-safe.</summary>
/// <param name="type">consumer, streams or share.</param>
/// <param name="feature">The name of the feature whose level must be above 0.</param>
public sealed partial class GroupProtocol(string type, string feature, MetadataCache metadata, NodeConfig config, ILogger logger)
{
    /// <summary>Returns null if the cluster serves this group type; otherwise UNSUPPORTED_VERSION with the remedy.</summary>
    public Fault? CheckEnabled()
    {
        if (metadata.Current.Features.GetValueOrDefault(feature) == 0)
            return new(
                ErrorCode.UnsupportedVersion,
                $"This cluster has {feature} 0, so it serves no {type} groups. Raise it: logctl cluster finalize."
            );
        return
            feature == FeatureLevels.ShareVersionName
            || config.GroupCoordinatorRebalanceProtocols.Contains(type, StringComparer.OrdinalIgnoreCase)
            ? null
            : new(
                ErrorCode.UnsupportedVersion,
                $"This broker serves no {type} groups. Add {type} to group.coordinator.rebalance.protocols."
            );
    }

    /// <summary>
    /// Logs a rejected request with the client's identity, because many clients hide the error and stay idle. Returns the error message for
    /// the response.
    /// </summary>
    public string? Refuse(RequestContext context, Fault fault)
    {
        LogRequestNotServed(logger, context.Api, $"{Excerpt.Of(context.ClientId ?? "")} ({context.Caller})", fault.Message);
        return fault.Message;
    }

    [LoggerMessage(
        EventId = EventIds.RequestNotServed,
        Level = LogLevel.Warning,
        Message = "Refused {Request} of client {Remote}: {Reason}"
    )]
    private static partial void LogRequestNotServed(ILogger logger, ApiKey request, string remote, string? reason);
}
