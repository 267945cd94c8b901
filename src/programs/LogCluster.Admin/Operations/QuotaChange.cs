using System.Globalization;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;
using LogCluster.Core.Security;

namespace LogCluster.Admin.Operations;

/// <summary>Sets or removes the quotas of a user, a client id or an IP address.</summary>
public sealed class QuotaChange(AdminClient admin, QuotaEntity entity)
{
    /// <summary>Plans the changes, and lets the cluster validate them. A null rate removes the quota.</summary>
    public async Task<ChangePlan> PlanAsync(IReadOnlyList<(string Key, double? Rate)> rates)
    {
        if (rates.Any(change => change.Rate is not null))
        {
            foreach (var (type, name) in entity.Parts)
                NewNames.RequireTrimmed(type, name);
        }

        var current = (await admin.Quotas.ListAsync()).Where(quota => quota.Entity == entity).ToList();
        var plan = await ChangePlan.ValidateAsync(
            [
                .. rates.Select(change => new Difference(
                    $"{change.Key} of {entity}",
                    TextOf(current.Where(quota => quota.Key == change.Key).Max(quota => (double?)quota.Rate)),
                    TextOf(change.Rate)
                )),
            ],
            validateOnly => admin.Quotas.ChangeAsync(entity, rates, validateOnly)
        );
        return rates.Any(change => change.Rate is not null) ? plan with { Warnings = await FindMissedClientsAsync() } : plan;
    }

    /// <summary>Client lists also show the names of AMQP and RocketMQ clients, but a quota does not select by those.</summary>
    private async Task<List<PlanWarning>> FindMissedClientsAsync()
    {
        if (entity.ClientId is not { Length: > 0 } name)
            return [];
        try
        {
            var survey = await ClientSurvey.ReadAsync(admin.Cluster, new(Client: name));
            return
            [
                .. survey
                    .ByClient()
                    .Where(client => client.QuotaClientId != name)
                    .Select(client => new PlanWarning.QuotaMissesClient(name, client.User, client.QuotaClientId))
                    .Distinct(),
            ];
        }
        catch (Exception e) when (e is AdminException or IOException)
        {
            // Kafka has no client list, and an overloaded broker must not prevent the quota that relieves it.
            return [];
        }
    }

    private static string? TextOf(double? rate) => rate?.ToString("#,0.###", CultureInfo.InvariantCulture);
}
