using System.Net;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;

namespace LogCluster.Node.Controllers;

/// <summary>The origin of a forwarded request, and its encoding in an Envelope (KIP-590).</summary>
/// <param name="Version">The client's API version. Forwarding keeps it, because another version may lack fields.</param>
public readonly record struct ClientCall(Caller Caller, string? ClientId, short Version)
{
    /// <summary>The user and client id that select the client's quotas.</summary>
    public QuotaEntity Entity => new(Caller.Principal.Name, ClientId ?? "");

    /// <summary>Whether a node sent the request, for itself or for an AMQP queue. This check prevents accidents, not spoofing.</summary>
    public bool IsOfNode => ClientId == QueueResources.ClientId || NodeClientIds.Contains(ClientId);

    public MutatingClient Mutating(short retriesFromVersion) => new(Entity, Version >= retriesFromVersion);

    public EnvelopeRequest Wrap(IRequest request)
    {
        using var inner = new WireWriter();
        RequestHeader.Write(inner, request.ApiKey, Version, correlationId: 0, ClientId);
        request.Write(inner, Version);
        using var principal = new WireWriter();
        var data = new DefaultPrincipalData
        {
            Type = Caller.Principal.Type,
            Name = Caller.Principal.Name,
            TokenAuthenticated = Caller.IsTokenAuthenticated,
        };
        VersionPrefix.Write(principal, data, version: 0);
        return new()
        {
            RequestData = inner.WrittenMemory.ToArray(),
            RequestPrincipal = principal.WrittenMemory.ToArray(),
            // Only the hosts of the simulator have no numeric address.
            ClientHostAddress = (IPAddress.TryParse(Caller.Host, out var address) ? address : IPAddress.Any).GetAddressBytes(),
        };
    }

    /// <summary>Returns the client's address from an envelope; null if it is not an IPv4 or IPv6 address.</summary>
    public static string? HostOf(EnvelopeRequest envelope) =>
        envelope.ClientHostAddress.Length is 4 or 16 ? new IPAddress(envelope.ClientHostAddress.Span).ToString() : null;

    /// <summary>Returns the client from an envelope; null if its principal is missing or malformed.</summary>
    public static Caller? CallerOf(EnvelopeRequest envelope, string host)
    {
        var reader = new WireReader(envelope.RequestPrincipal ?? default);
        var version = reader.ReadInt16();
        var data = DefaultPrincipalData.Read(ref reader, 0);
        return reader.Failed || version != 0
            ? null
            : new Caller(new Principal(data.Type, data.Name), host) { IsTokenAuthenticated = data.TokenAuthenticated };
    }
}
