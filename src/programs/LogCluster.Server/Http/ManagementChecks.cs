using System.Globalization;
using LogCluster.Amqp.Management;
using LogCluster.Broker;
using LogCluster.Core.Security;

namespace LogCluster.Server.Http;

/// <summary>
/// Implements the node health checks of the RabbitMQ management API. They work even while the node cannot serve AMQP. Thread-safe.
/// </summary>
/// <param name="own">The port of the API itself, and whether it has TLS.</param>
internal sealed class ManagementChecks(BrokerNode node, (int Port, bool HasTls) own)
{
    private const string NoListener = "No active listener";

    /// <summary>
    /// Runs the health check that a path names. Status 200 or 503; 400 for a wrong parameter. Null if the path names no such check.
    /// </summary>
    /// <param name="path">The segments below <c>/api/</c>, without escapes.</param>
    public async Task<ManagementResponse?> TryServeAsync(string[] path, Caller caller)
    {
        try
        {
            var reasons = path switch
            {
                ["health", "checks", .. var check] => await ReasonsOfAsync(check),
                ["healthchecks", "node"] => node.ReasonsNotReady,
                _ => null,
            };
            if (reasons is null)
                return null;
            return ManagementResponse.OfCheck(
                reasons is [] ? null : string.Join(' ', HttpPages.Shown(reasons, node.AccessOf(caller, "a health check")))
            );
        }
        catch (FormatException e)
        {
            return ManagementResponse.Error(400, "bad_request", e.Message);
        }
    }

    private static int NumberOf(string text) =>
        ushort.TryParse(text, CultureInfo.InvariantCulture, out var number)
            ? number
            : throw new FormatException("The value is not a valid number.");

    private async Task<IReadOnlyList<string>?> ReasonsOfAsync(string[] check) =>
        check switch
        {
            ["alarms" or "local-alarms" or "virtual-hosts" or "is-in-service"] => node.ReasonsNotReady,
            ["metadata-store", "initialized"] or ["metadata-store", "initialized", "with-data"] => node.ReasonsNotReady,
            ["ready-to-serve-clients"] =>
            [
                .. node.ReasonsNotReady,
                .. Unless(node.AmqpAddresses().Count > 0, NoListener),
                .. node.AmqpOutage() is { } outage ? [outage] : Array.Empty<string>(),
                .. ConnectionLimit(),
            ],
            ["below-node-connection-limit"] => ConnectionLimit(),
            ["node-is-quorum-critical"] => (await node.CheckStopAsync()).Reasons,
            ["port-listener", var port] => Unless(Listens(NumberOf(port)), NoListener),
            ["protocol-listener", var protocols] => Unless(protocols.Split(',').All(Serves), NoListener),
            ["certificate-expiration", var count, var unit] => ExpiringWithin(NumberOf(count), unit),
            _ => null,
        };

    private static string[] Unless(bool isWell, string reason) => isWell ? [] : [reason];

    private string[] ConnectionLimit() => Unless(node.AcceptsConnections, "The node has reached its connection limit.");

    private bool Listens(int port) =>
        port == own.Port || node.AmqpAddresses().Concat(node.Addresses).Any(listener => listener.Address.Port == port);

    private bool Serves(string protocol) =>
        protocol.ToLowerInvariant() switch
        {
            "amqp" or "amqp091" or "amqp0-9-1" => HasAmqpListener(withTls: false),
            "amqps" or "amqp/ssl" or "amqp+tls" or "amqp091+tls" => HasAmqpListener(withTls: true),
            "http" or "http_api" or "management" => !own.HasTls,
            "https" => own.HasTls,
            _ => false,
        };

    private bool HasAmqpListener(bool withTls) =>
        node.AmqpAddresses().Any(listener => node.Authentication.HasTls(listener.Name) == withTls);

    private string[] ExpiringWithin(int count, string unit)
    {
        var days = unit switch
        {
            "days" => 1,
            "weeks" => 7,
            "months" => 30,
            "years" => 365,
            _ => throw new FormatException("The unit must be days, weeks, months or years."),
        };
        return
        [
            .. from certificate in node.Authentication.CertificateExpiries
            where (certificate.ExpiresAt - TimeProvider.System.GetUtcNow()).TotalDays < count * days
            select $"The certificate of the listener {certificate.Listener} expires at {certificate.ExpiresAt:u}.",
        ];
    }
}
