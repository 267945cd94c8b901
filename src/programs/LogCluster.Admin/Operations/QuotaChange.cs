using System.Globalization;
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
        return await ChangePlan.ValidateAsync(
            [
                .. rates.Select(change => new Difference(
                    $"{change.Key} of {entity}",
                    TextOf(current.Where(quota => quota.Key == change.Key).Max(quota => (double?)quota.Rate)),
                    TextOf(change.Rate)
                )),
            ],
            validateOnly => admin.Quotas.ChangeAsync(entity, rates, validateOnly)
        );
    }

    private static string? TextOf(double? rate) => rate?.ToString("#,0.###", CultureInfo.InvariantCulture);
}
