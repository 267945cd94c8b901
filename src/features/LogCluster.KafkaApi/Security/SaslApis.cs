using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Security;

/// <summary>
/// Rejects SaslHandshake 0-1 and SaslAuthenticate 0-2 on a listener without SASL, or after authentication. The connection's SASL guard
/// intercepts all other SASL requests.
/// </summary>
public static class SaslApis
{
    public static IReadOnlyList<IApiHandler> All { get; } =
    [
        new NoLoginDue<SaslHandshakeRequest, SaslHandshakeResponse>(() => new() { ErrorCode = ErrorCode.IllegalSaslState }),
        new NoLoginDue<SaslAuthenticateRequest, SaslAuthenticateResponse>(() =>
            new() { ErrorCode = ErrorCode.IllegalSaslState, ErrorMessage = "This connection requires no further authentication." }
        ),
    ];

    private sealed class NoLoginDue<TRequest, TResponse>(Func<TResponse> reject) : ApiHandler<TRequest, TResponse>
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        protected override Admission Authorize(TRequest request, RequestContext context) => Allowed;

        protected override ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context) => new(reject());
    }
}
