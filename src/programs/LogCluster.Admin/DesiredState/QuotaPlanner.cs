using System.Globalization;
using LogCluster.Admin.Operations;
using LogCluster.Core.Security;

namespace LogCluster.Admin.DesiredState;

/// <summary>Plans the quotas of users, client ids and IP addresses.</summary>
internal sealed class QuotaPlanner(PlanContext context)
{
    private const string Kind = "quota";

    private static readonly SortedDictionary<string, double> None = new(StringComparer.Ordinal);

    public static async Task<List<WantedQuota>> ReadAsync(AdminClient admin) =>
        [
            .. (await admin.Quotas.ListAsync()).GroupBy(
                quota => quota.Entity,
                (entity, quotas) =>
                    new WantedQuota(
                        entity,
                        new(quotas.ToDictionary(one => one.Key, one => one.Rate, StringComparer.Ordinal), StringComparer.Ordinal)
                    )
            ),
        ];

    /// <summary>Returns the name that a prefix selects. The quota of a user's client id belongs to the user.</summary>
    public static string NameOf(QuotaEntity entity) => entity.User ?? entity.ClientId ?? entity.Ip!;

    public async Task PlanAsync(IReadOnlyList<WantedQuota>? wanted)
    {
        if (wanted is null)
            return;
        var current = (await ReadAsync(context.Admin)).ToDictionary(quota => quota.Entity, quota => quota.Rates);
        List<(WantedQuota Quota, ResourceChange Change)> changes = [];
        foreach (var quota in wanted)
        {
            var action = current.Remove(quota.Entity, out var rates) ? ResourceAction.Update : ResourceAction.Create;
            if (Compare(rates ?? None, quota.Rates) is [_, ..] fields)
                changes.Add((quota, new(Kind, $"{quota.Entity}", action, fields)));
        }

        foreach (var (entity, rates) in current.Where(unlisted => context.Prunes(NameOf(unlisted.Key))))
            changes.Add((new(entity, None), context.Prune(Kind, $"{entity}", Compare(rates, None))));
        if (context.Validates)
            await context.Plan.ValidateAsync(changes, one => SendAsync(one.Quota, one.Change, validateOnly: true));
        context.Plan.Add(
            changes.Select(one => new StatePlan.Step([one.Change], () => SendAsync(one.Quota, one.Change, validateOnly: false)))
        );
    }

    private static List<Difference> Compare(SortedDictionary<string, double> current, SortedDictionary<string, double> wanted) =>
        ResourceChange.Between(current, wanted, (left, right) => left.Equals(right), rate => rate.ToString(CultureInfo.InvariantCulture));

    private Task SendAsync(WantedQuota quota, ResourceChange change, bool validateOnly)
    {
        if (change.Action == ResourceAction.Create)
        {
            foreach (var (type, name) in quota.Entity.Parts)
                NewNames.RequireTrimmed(type, name);
        }

        return context.Admin.Quotas.ChangeAsync(
            quota.Entity,
            [.. change.Fields.Select(field => (field.Subject, field.After is null ? (double?)null : quota.Rates[field.Subject]))],
            validateOnly
        );
    }
}
