using LogCluster.Broker.Requests;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Handlers;

/// <summary>The APIs of group protocols that this version does not serve: the share groups of KIP-932.</summary>
internal static class UnservedApis
{
    public static IReadOnlyList<IApiHandler> All { get; } =
    [
        new UnservedHandler<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>((_, error) => new() { ErrorCode = error }),
        new UnservedHandler<ShareGroupDescribeRequest, ShareGroupDescribeResponse>(
            (request, error) =>
                new()
                {
                    Groups = request.GroupIds.ConvertAll(groupId => new ShareGroupDescribeResponse.DescribedGroup
                    {
                        GroupId = groupId,
                        ErrorCode = error,
                    }),
                }
        ),
        new UnservedHandler<ShareFetchRequest, ShareFetchResponse>((_, error) => new() { ErrorCode = error }),
        new UnservedHandler<ShareAcknowledgeRequest, ShareAcknowledgeResponse>((_, error) => new() { ErrorCode = error }),
    ];
}

/// <summary>
/// Answers UNSUPPORTED_VERSION, as Kafka does while a feature is at level 0. ApiVersions lists such an API all the same: a client that did
/// not find it would look for another broker without end.
/// </summary>
/// <param name="reject">Puts the error where clients of this API look for it.</param>
internal sealed class UnservedHandler<TRequest, TResponse>(Func<TRequest, ErrorCode, TResponse> reject) : ApiHandler<TRequest, TResponse>
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    protected override Verdict Authorize(TRequest request, RequestContext context) => Allowed;

    protected override ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context) =>
        new(reject(request, ErrorCode.UnsupportedVersion));
}
