using LogCluster.Admin.Nodes;
using LogCluster.Admin.Operations;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Lists the clients of all protocols, and closes their connections.</summary>
internal static class ClientApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/clients", ListAsync).WithSummary("The clients of all brokers, with their recent load.");
        api.MapGet("/clients/closing", PlanClosingAsync).WithSummary("Previews the closing of a client's connections.");
        api.MapDelete("/clients", CloseAsync).WithSummary("Closes the connections of a client.");
    }

    private static Task<View<ClientListing>> ListAsync(Session session) => session.ViewAsync("clients", async admin =>
        {
            var survey = await ClientSurvey.ReadAsync(admin.Cluster, new());
            return new ClientListing([.. survey.ByClient()], survey.OmittedCount, survey.IsOwn);
        });

    private static Task<Preview> PlanClosingAsync(Session session, string user, string client, string address, string protocol) =>
        session.CallAsync(async admin =>
            Preview.Of((await new ClientDisconnection(admin).PlanAsync(new(user, client, address, protocol))).Warnings)
        );

    private static Task<Outcome> CloseAsync(Session session, string user, string client, string address, string protocol) =>
        session.ChangeAsync(async admin =>
        {
            var disconnection = new ClientDisconnection(admin);
            var closedCount = await disconnection.ApplyAsync(await disconnection.PlanAsync(new(user, client, address, protocol)));
            return $"Closed {Plural.Of(closedCount, "connection")}.";
        });
}

/// <summary>The clients that the user may see.</summary>
/// <param name="OmittedCount">The number of quiet connections that brokers have omitted.</param>
/// <param name="IsOwn">Whether the user may see only its own connections.</param>
public sealed record ClientListing(ClientLoad[] Clients, int OmittedCount, bool IsOwn);
