using System.Diagnostics.CodeAnalysis;

namespace LogCluster.Core.Security;

/// <summary>Keeps secrets out of the values that are shown or logged.</summary>
public static class Secrets
{
    /// <summary>Stands in place of a secret.</summary>
    public const string Hidden = "[hidden]";

    /// <summary>
    /// Hides the login and the query of a URL, and returns any other value as it is. People do not escape their passwords, so this does not
    /// parse the URL, and rather hides too much.
    /// </summary>
    [return: NotNullIfNotNull(nameof(value))]
    public static string? HideInUrl(string? value)
    {
        if (value?.Split("://", 2) is not [var scheme, var rest])
            return value;
        var (at, query) = (rest.LastIndexOf('@'), rest.IndexOf('?', StringComparison.Ordinal));
        if (query >= 0 && query < at)
            return $"{scheme}://{Hidden}";
        if (query >= 0)
            rest = $"{rest[..query]}?{Hidden}";
        return at < 0 ? $"{scheme}://{rest}" : $"{scheme}://{Hidden}{rest[at..]}";
    }
}
