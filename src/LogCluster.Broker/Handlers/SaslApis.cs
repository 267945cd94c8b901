using LogCluster.Broker.Requests;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Handlers;

/// <summary>
/// SaslHandshake 0-1 and SaslAuthenticate 0-2 where no login is due: on a listener without SASL, or after the login. The guard of a
/// connection answers all others before they come here.
/// </summary>
internal static class SaslApis
{
    public static IReadOnlyList<IApiHandler> All { get; } =
    [
        new UnservedHandler<SaslHandshakeRequest, SaslHandshakeResponse>((_, _) => new() { ErrorCode = ErrorCode.IllegalSaslState }),
        new UnservedHandler<SaslAuthenticateRequest, SaslAuthenticateResponse>(
            (_, _) => new() { ErrorCode = ErrorCode.IllegalSaslState, ErrorMessage = "This connection needs no further login." }
        ),
    ];
}
