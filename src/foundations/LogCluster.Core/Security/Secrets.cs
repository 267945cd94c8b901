using System.Diagnostics.CodeAnalysis;

namespace LogCluster.Core.Security;

/// <summary>Keeps secrets out of the values that are shown or logged.</summary>
public static class Secrets
{
    /// <summary>The placeholder that is displayed instead of a secret.</summary>
    public const string Hidden = "[hidden]";

    /// <summary>
    /// Redacts the credentials and query string of a URL; other values are returned unchanged. Passwords are often unescaped, so this
    /// method avoids strict parsing and may redact too much.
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
