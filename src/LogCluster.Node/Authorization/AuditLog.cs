using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Rules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Authorization;

/// <summary>
/// Writes a line for each change and each denial. Clients retry, so the same denial gets one line a minute; the metric counts them all.
/// Thread-safe.
/// </summary>
public sealed partial class AuditLog(ILogger logger, TimeProvider time, Counter<long>? denials)
{
    /// <summary>Different denials in a period. Further ones are summarised, so that no client can fill the disk.</summary>
    private const int DenialsMax = 1_000;

    private const int ChangeBytesMax = 2_048;

    private static readonly TimeSpan Period = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly HashSet<(Caller, AclOperation, Resource)> _logged = [];
    private long _periodStartedAt = time.GetTimestamp();

    public void Changed(Caller caller, string request, string change) =>
        LogChangeMade(logger, caller.Principal, caller.Host, Excerpt.OfBytes(change, ChangeBytesMax), request);

    public void Denied(Caller caller, string request, AclOperation operation, Resource resource, AccessDecision decision)
    {
        denials?.Add(1);
        resource = resource with { Name = Excerpt.Of(resource.Name) };
        bool hasRoom;
        lock (_lock)
        {
            if (time.GetElapsedTime(_periodStartedAt) >= Period)
            {
                _periodStartedAt = time.GetTimestamp();
                _logged.Clear();
            }

            if (_logged.Contains((caller, operation, resource)))
                return;
            hasRoom = _logged.Count < DenialsMax;
            if (hasRoom)
                _logged.Add((caller, operation, resource));
        }

        if (hasRoom)
            LogAccessDenied(logger, caller.Principal, caller.Host, AclWords.Of(operation), resource, request, decision.Explanation);
        else
            LogManyDenials(logger, caller.Principal, caller.Host, request);
    }

    [LoggerMessage(EventId = EventIds.ChangeMade, Level = LogLevel.Information, Message = "{Principal} at {Host} {Change} ({Request})")]
    private static partial void LogChangeMade(ILogger logger, Principal principal, string host, string change, string request);

    [LoggerMessage(
        EventId = EventIds.AccessDenied,
        Level = LogLevel.Information,
        Message = "{Principal} at {Host} is denied {Operation} on {Resource} ({Request}), because {Reason}"
    )]
    private static partial void LogAccessDenied(
        ILogger logger,
        Principal principal,
        string host,
        string operation,
        Resource resource,
        string request,
        string reason
    );

    [LoggerMessage(
        EventId = EventIds.ManyDenials,
        Level = LogLevel.Warning,
        Message = "Too many denials to list them all, among them one of {Principal} at {Host} ({Request})"
    )]
    private static partial void LogManyDenials(ILogger logger, Principal principal, string host, string request);
}
