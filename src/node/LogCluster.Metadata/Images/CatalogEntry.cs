using LogCluster.Core.Security;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules.Patterns;

namespace LogCluster.Metadata.Images;

/// <summary>An entry of the <see cref="AmqpCatalog"/>, or the removal of one. Thread-safe.</summary>
public sealed class CatalogEntry(CatalogKey key, params IReadOnlyList<string> values)
{
    /// <summary>The pattern that matches every name.</summary>
    public const string AnyName = ".*";

    /// <summary>
    /// The step limit for one pattern match. It allows a hundred unanchored alternatives on a maximum-length name, and takes a few
    /// milliseconds.
    /// </summary>
    private const int StepsMax = 250_000;

    private const int RememberedMatchesMax = 16;

    public CatalogKey Key => key;

    public IReadOnlyList<string> Values => values;

    public bool IsRemoval { get; private init; }

    /// <summary>The compiled patterns of a permission. An invalid one is null.</summary>
    private BoundedRegex?[] Patterns =>
        field ??= [.. values.Select(text => BoundedRegex.TryParse(Expand(text), out var regex, out _) ? regex : null)];

    /// <summary>A small hash-indexed cache of successful matches, because every publish and delivery is authorized.</summary>
    private Tuple<PermissionKind, string>?[] RecentMatches => field ??= new Tuple<PermissionKind, string>?[RememberedMatchesMax];

    public static CatalogEntry Removal(CatalogKey key) => new(key) { IsRemoval = true };

    public static CatalogEntry FullPermission(CatalogKey key) => new(key, AnyName, AnyName, AnyName);

    /// <summary>Returns the entries that a metadata record contains. Most records contain none.</summary>
    public static IEnumerable<CatalogEntry> In(IMetadataRecord record) =>
        from entry in (record as NoOpRecord)?.AmqpEntries ?? []
        select new CatalogEntry(new((CatalogKind)entry.Kind, entry.User, entry.VirtualHost, entry.Name), entry.Values ?? [])
        {
            IsRemoval = entry.Values is null,
        };

    /// <summary>
    /// Returns whether a permission allows a name or routing key. As in RabbitMQ, the pattern may match anywhere in it. A search that
    /// exceeds the step limit denies access.
    /// </summary>
    public bool Permits(PermissionKind kind, string name)
    {
        if (values[(int)kind] == AnyName)
            return true;
        ref var recent = ref RecentMatches[(uint)(StringComparer.Ordinal.GetHashCode(name) + (int)kind) % RememberedMatchesMax];
        if (recent is { } known && known.Item1 == kind && known.Item2 == name)
            return true;
        if (Patterns[(int)kind]?.Match(name, StepsMax) != RegexResult.Match)
            return false;
        recent = new(kind, name);
        return true;
    }

    public NoOpRecord ToRecord() =>
        new()
        {
            AmqpEntries =
            [
                new()
                {
                    Kind = (sbyte)key.Kind,
                    User = key.User,
                    VirtualHost = key.VirtualHost,
                    Name = key.Name,
                    Values = IsRemoval ? null : [.. values],
                },
            ],
        };

    /// <summary>Describes the change for the audit log. It omits global parameter values, which may contain secrets.</summary>
    public override string ToString()
    {
        var subject = string.Join(", ", new[] { key.User, key.VirtualHost, key.Name }.Where(part => part.Length > 0));
        return $"{(IsRemoval ? "deleted" : "set")} the {AclWords.Of(key.Kind)} ({subject}){ShowValues()}";
    }

    /// <summary>Lists the values that are no secret, each after a space.</summary>
    public string ShowValues()
    {
        var shown = values.Select(
            (value, index) =>
                key.Kind is CatalogKind.Permission or CatalogKind.TopicPermission ? $" {AclWords.Of((PermissionKind)index)}='{value}'"
                : key.Kind is CatalogKind.Tags or CatalogKind.Limit ? $" {value}"
                : ""
        );
        return string.Concat(shown);
    }

    private string Expand(string pattern) =>
        pattern.Length == 0 ? "^$"
        : key.Kind != CatalogKind.TopicPermission ? pattern
        : pattern
            .Replace("{username}", Quote(key.User), StringComparison.Ordinal)
            .Replace("{vhost}", Quote(key.VirtualHost), StringComparison.Ordinal);

    private static string Quote(string name) => string.Concat(name.EnumerateRunes().Select(rune => $@"\x{{{rune.Value:x}}}"));
}
