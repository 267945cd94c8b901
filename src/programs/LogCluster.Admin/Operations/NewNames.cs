using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>Rejects names that the cluster would accept, but that are almost certainly typing errors.</summary>
internal static class NewNames
{
    /// <param name="kind">What the name identifies, such as "user".</param>
    public static void RequireTrimmed(string kind, string? name)
    {
        if (name is not null && name.Length != name.AsSpan().Trim().Length)
            throw new AdminException($"The {kind} name '{name}' starts or ends with a space. Remove the space.", AdminFault.InvalidInput);
    }
}
