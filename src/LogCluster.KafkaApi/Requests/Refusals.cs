using LogCluster.Core;
using LogCluster.Node.Logging;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging;

namespace LogCluster.KafkaApi.Requests;

/// <summary>Logs requests for something that the cluster does not serve. Many clients hide the error and only stay idle.</summary>
internal static partial class Refusals
{
    /// <summary>Logs one line that names the client, and returns the message for the response.</summary>
    public static string? Refuse(this BrokerEnvironment node, RequestContext context, Fault fault)
    {
        var (logger, client) = (node.Logging.Of(LogArea.Groups), $"{Excerpt.Of(context.ClientId ?? "")} ({context.Caller})");
        LogRequestNotServed(logger, context.Api, client, fault.Message);
        return fault.Message;
    }

    [LoggerMessage(
        EventId = EventIds.RequestNotServed,
        Level = LogLevel.Warning,
        Message = "Refused {Request} of client {Remote}: {Reason}"
    )]
    private static partial void LogRequestNotServed(ILogger logger, ApiKey request, string remote, string? reason);
}
