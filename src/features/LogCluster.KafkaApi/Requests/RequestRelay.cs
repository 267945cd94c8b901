using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Requests;

/// <summary>Describes how a local or remote gateway relays a request. The default value means that no gateway is involved.</summary>
/// <param name="Router">Receives the decoded request instead of the handler.</param>
/// <param name="IsSplit">Whether the handler sees only part of a request, for which the gateway charges the byte quota.</param>
/// <param name="EarlyCompletion">Completes a waiting fetch early; null for other requests.</param>
internal readonly record struct RequestRelay(IRequestRouter? Router, bool IsSplit, CancellationTokenSource? EarlyCompletion = null);

/// <summary>Decides which nodes serve a request.</summary>
internal interface IRequestRouter
{
    /// <summary>Routes a request, and returns its response frame, or null for no response. The caller then ends the context.</summary>
    ValueTask<WireWriter?> RespondAsync<TRequest, TResponse>(
        ApiHandler<TRequest, TResponse> handler,
        TRequest request,
        RequestContext context
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>;
}
