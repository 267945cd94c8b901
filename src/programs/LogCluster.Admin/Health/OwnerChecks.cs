using LogCluster.Admin.Configs;

namespace LogCluster.Admin.Health;

/// <summary>
/// Warns of exchanges and dead letters without an owner, or whose owner has lost a permission, even while no message waits.
/// </summary>
internal static class OwnerChecks
{
    public static async Task<List<Finding>> RunAsync(AdminClient admin, IEnumerable<ResourceName> resources)
    {
        var findings = new List<Finding>();
        foreach (var (work, owners) in await admin.Configs.ReadOwnersAsync(resources))
        {
            findings.AddRange(owners.Where(one => one.Denial.Length > 0).Select(one => new Finding.RightLost(work, one.Denial)).Distinct());
            if (owners.FindAll(one => one.Owner.Length == 0) is [_, ..] ownerless)
                findings.Add(new Finding.Ownerless(work, ownerless.ConvertAll(one => one.Topic)));
        }

        return findings;
    }
}
