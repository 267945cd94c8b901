using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Clients;
using LogCluster.Node.Controllers;
using LogCluster.Node.Settings;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// Resolves the address at which a client reaches a broker. All brokers return the address registered for the client's listener. A
/// standalone node uses its <see cref="AdvertisedHost"/> instead, and a gateway returns that host for every broker.
/// </summary>
public sealed class AdvertisedListeners(NodeSettings settings, MetadataCache metadata)
{
    private const string AddressMark = "address=";
    private const int HostLengthMax = 253;

    private readonly bool _isLone = settings.MakesItsOwnCluster;

    /// <summary>Returns the address of a broker for the client of this connection. Null when the broker has no such listener.</summary>
    public PeerAddress? AddressOf(BrokerImage broker, Connection connection)
    {
        if ((_isLone && broker.Id == settings.Self) || settings.Gateway.Includes(connection.Listener))
            return OwnAddressFor(connection);
        var endpoint = broker.Endpoints.FirstOrDefault(endpoint => endpoint.Listener == connection.Listener);
        return endpoint is null ? null : new PeerAddress(endpoint.Host, endpoint.Port);
    }

    /// <summary>
    /// Returns the gateway address to advertise. A connection does not reveal the address that its client used, but the client id may
    /// contain it.
    /// </summary>
    internal PeerAddress GatewayAddressFor(RequestContext context) =>
        context.ClientId?.Split(',').FirstOrDefault(word => word.StartsWith(AddressMark, StringComparison.Ordinal)) is { } named
        && ListenerSpec.TryParse($"client://{named[AddressMark.Length..]}")
            is { NamesHost: true, Address.Host.Length: <= HostLengthMax } spec
            ? spec.Address
            : OwnAddressFor(context.Connection);

    private PeerAddress OwnAddressFor(Connection connection)
    {
        var advertised = settings.Advertised.FirstOrDefault(spec => spec.Name == connection.Listener)?.Address;
        return new(AdvertisedHost.For(connection, settings), (advertised ?? connection.Local).Port);
    }

    /// <summary>
    /// Returns the controller id to report to clients: this broker if listed, otherwise the first listed broker. Any broker forwards to the
    /// real controller. With an unlisted id, librdkafka would wait for its address until the call times out.
    /// </summary>
    public int ControllerAmong(IReadOnlyList<int> unfenced) =>
        unfenced.Contains(settings.Self.Value) ? settings.Self.Value
        : unfenced is [var first, ..] ? first
        : NodeId.None.Value;

    internal LeaderHints HintsFor(Connection connection) => new(metadata.Current, this, connection);
}
