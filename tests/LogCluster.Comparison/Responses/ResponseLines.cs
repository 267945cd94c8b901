using System.Collections;
using System.Globalization;
using System.Reflection;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Comparison.Responses;

/// <summary>
/// A response as lines of path and value, to compare two responses line by line. Lists of items with a key (a name, an index) are ordered
/// by that key, because Kafka orders most of them by hash.
/// </summary>
internal sealed class ResponseLines
{
    /// <summary>Fields that identify an item of a list. The first one that the item has is its key.</summary>
    private static readonly string[] Keys =
    [
        "Mechanism",
        "TopicName",
        "Topic",
        "Name",
        "ResourceName",
        "Feature",
        "ApiKey",
        "PartitionIndex",
        "Partition",
        "PartitionId",
        "Index",
        "BrokerId",
        "NodeId",
        "Key",
        "TopicId",
        "GroupId",
        "MemberId",
        "GroupInstanceId",
        "TransactionalId",
        "EntityType",
        "ErrorCode",
    ];

    private readonly SortedDictionary<string, string> _lines = new(StringComparer.Ordinal);
    private readonly Normalization _normalization;

    private ResponseLines(Normalization normalization) => _normalization = normalization;

    public IReadOnlyDictionary<string, string> Lines => _lines;

    public static ResponseLines Of(object response, Normalization normalization, bool isOrdered)
    {
        var lines = new ResponseLines(normalization);
        normalization.Learn(response);
        lines.AddParts(response, "", isOrdered);
        return lines;
    }

    /// <summary>True if the broker closed the connection instead of responding.</summary>
    public bool IsClosedConnection { get; private init; }

    public static ResponseLines ClosedConnection()
    {
        var lines = new ResponseLines(Normalization.None) { IsClosedConnection = true };
        lines._lines["outcome"] = "the broker closed the connection";
        return lines;
    }

    /// <summary>The response waits for requests of other clients.</summary>
    public static ResponseLines Waiting()
    {
        var lines = new ResponseLines(Normalization.None);
        lines._lines["outcome"] = "the response waits";
        return lines;
    }

    private void AddParts(object part, string path, bool isOrdered)
    {
        foreach (var property in FieldsOf(part))
        {
            var value = property.GetValue(part);
            var inner = path.Length == 0 ? property.Name : $"{path}.{property.Name}";
            switch (value)
            {
                case IList list:
                    // Some clients take the parts of a quota's entity by their position.
                    AddList(list, inner, isOrdered || property.Name == "Entity");
                    break;
                case not null when IsPart(value):
                    AddParts(value, inner, isOrdered);
                    break;
                default:
                    _lines[inner] = _normalization.Text(property.Name, value, Show(value));
                    break;
            }
        }
    }

    private void AddList(IList list, string path, bool isOrdered)
    {
        _lines[path + ".Count"] = list.Count.ToString(CultureInfo.InvariantCulture);
        var parts = list.Cast<object>().Select((item, index) => (Item: item, Key: KeyOf(item), Index: index)).ToList();
        if (!isOrdered)
            parts = [.. parts.OrderBy(part => part.Key, StringComparer.Ordinal).ThenBy(part => part.Index)];
        var last = "";
        var repeats = 0;
        for (var i = 0; i < parts.Count; i++)
        {
            var label = parts[i].Key ?? i.ToString(CultureInfo.InvariantCulture);
            repeats = label == last ? repeats + 1 : 0;
            last = label;
            var inner = $"{path}[{label}{(repeats == 0 ? "" : "#" + repeats.ToString(CultureInfo.InvariantCulture))}]";
            if (isOrdered && parts[i].Key is not null)
                _lines[$"{inner}.Place"] = i.ToString(CultureInfo.InvariantCulture);
            if (IsPart(parts[i].Item))
                AddParts(parts[i].Item, inner, isOrdered);
            else
                _lines[inner] = _normalization.Text("", parts[i].Item, Show(parts[i].Item));
        }
    }

    private string? KeyOf(object item)
    {
        if (item is DescribeClientQuotasResponse.EntryData quota)
            return string.Join(' ', quota.Entity.Select(part => $"{part.EntityType}/{part.EntityName}").Order(StringComparer.Ordinal));
        foreach (var name in Keys)
        {
            if (
                IsPart(item)
                && item.GetType().GetProperty(name) is { } property
                && property.GetValue(item) is { } value
                && !IsPart(value)
                && Show(value) != "\"\""
            )
                return TypeOf(item) + _normalization.Text(name, value, Show(value)).Trim('"');
        }

        return null;
    }

    /// <summary>Resources of different types may have the same name.</summary>
    private static string TypeOf(object item) => item.GetType().GetProperty("ResourceType")?.GetValue(item) is sbyte type ? $"{type}:" : "";

    internal static IEnumerable<PropertyInfo> FieldsOf(object part) =>
        part.GetType()
            .GetProperties(BindingFlags.Public | BindingFlags.Instance)
            .Where(property => property.CanWrite && property.Name != "UnknownTags");

    internal static bool IsPart(object value) =>
        value.GetType() is { IsClass: true } type && type.Namespace?.StartsWith("LogCluster.Protocol", StringComparison.Ordinal) == true;

    private static string Show(object? value) =>
        value switch
        {
            null => "null",
            string text => $"\"{text}\"",
            bool flag => flag ? "true" : "false",
            ErrorCode code => code.ToString(),
            RecordData { IsNull: true } => "null",
            RecordData records => $"{records.Memory.Length} bytes {Convert.ToHexStringLower(records.Memory.Span)}",
            ReadOnlyMemory<byte> bytes => Convert.ToHexStringLower(bytes.Span),
            IFormattable number => number.ToString(null, CultureInfo.InvariantCulture),
            _ => value.ToString() ?? "",
        };
}
