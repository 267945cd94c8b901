using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Logging;
using LogCluster.Rules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Authorization;

/// <summary>
/// Logs administrative changes and authorization denials. Because clients retry, identical denials are logged once per minute; the metric
/// counts them all. Thread-safe.
/// </summary>
public sealed partial class AuditLog(ILogger logger, TimeProvider time, Counter<long>? denials)
{
    private const int UsersMax = 1_000;
    private const int DenialsPerUserMax = 100;
    private const int ChangeBytesMax = 2_048;

    private readonly LogRateLimiter<(string Host, AclOperation, Resource)> _allowance = new(
        UsersMax,
        DenialsPerUserMax,
        time,
        (count, user) => LogManyDenials(logger, count, user)
    );

    private readonly LogRateLimiter<(string Exchange, string Id)> _cancellations = new(UsersMax, DenialsPerUserMax, time, (count, user) =>
        LogManyCancellations(logger, count, user)
    );

    /// <summary>Describes the deletion of a user, and of each ACL and quota that it had in an earlier image.</summary>
    public static IEnumerable<string> DescribeUserDeletion(string user, MetadataImage before) =>
        [
            $"deleted user/{user}",
            .. from acl in before.Acls.GrantsOf(user) select $"deleted the ACL: {acl.Value}",
            .. from quota in before.Quotas.GrantsOf(user) select $"removed {quota.Key} of {quota.Entity}, which was {quota.Rate}",
        ];

    /// <summary>Logs cancelled messages. Applications may cancel thousands per second, so these lines are limited like denials.</summary>
    public void Cancelled(Sender sender, string exchange, List<string> messageIds)
    {
        var user = sender.Caller.Principal.ToString();
        foreach (var id in messageIds.Select(id => Excerpt.Of(id)))
        {
            if (_cancellations.TryTake(user, (exchange, id)))
                Changed(sender.Caller, sender.Request, $"cancelled the message '{id}' in topic/{exchange}");
        }
    }

    public void Changed(Caller caller, string request, string change) =>
        LogChangeMade(logger, caller.Principal, caller.Host, Excerpt.OfBytes(change, ChangeBytesMax), request);

    public void Denied(Caller caller, string request, AclOperation operation, Resource resource, AccessDecision decision)
    {
        denials?.Add(1);
        resource = resource with { Name = Excerpt.Of(resource.Name) };
        if (_allowance.TryTake(caller.Principal.ToString(), (caller.Host, operation, resource)))
            LogAccessDenied(logger, caller.Principal, caller.Host, AclWords.Of(operation), resource, request, decision.Explanation);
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
        Level = LogLevel.Information,
        Message = "Suppressed in the last minute: {Count} more denials of {Principal}"
    )]
    private static partial void LogManyDenials(ILogger logger, long count, string principal);

    [LoggerMessage(
        EventId = EventIds.ManyCancellations,
        Level = LogLevel.Information,
        Message = "Suppressed in the last minute: {Count} more message cancellations by {Principal}"
    )]
    private static partial void LogManyCancellations(ILogger logger, long count, string principal);
}
