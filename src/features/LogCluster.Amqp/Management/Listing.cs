using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Builds a list response, applying RabbitMQ's name filter, sort, paging and column parameters. Only one row at a time exists as JSON
/// objects.
/// </summary>
internal static class Listing
{
    private const int PageSizeMax = 500;

    public static ManagementResponse One(this ApiCall call, JsonObject? row) =>
        row is null ? ManagementResponse.Missing : ManagementResponse.Of(Cut(row, ColumnsOf(call)));

    public static ManagementResponse Many<T>(this ApiCall call, IEnumerable<T> items, Func<T, JsonObject> rowOf)
    {
        var all = items.ToList();
        var found = FilterOf(call) is { } matches ? all.FindAll(item => matches($"{rowOf(item)["name"]}")) : all;
        if (call.Query("sort")?.Split('.') is { } path)
            found = [.. found.OrderBy(item => KeyOf(rowOf(item), path))];
        if (call.Query("sort_reverse") == "true")
            found.Reverse();
        var columns = ColumnsOf(call);
        if (call.Query("page") is null)
            return ManagementResponse.Written(json => json.WriteRows(found.Select(item => Cut(rowOf(item), columns))));

        var page = Positive(call.Query("page"), int.MaxValue);
        var size = Positive(call.Query("page_size") ?? "100", PageSizeMax);
        var pageCount = (found.Count + size - 1) / size;
        if (page > Math.Max(1, pageCount))
            throw AmqpException.Precondition("page_out_of_range");
        var rows = found.Skip((page - 1) * size).Take(size).Select(item => Cut(rowOf(item), columns)).ToJson();
        return ManagementResponse.Of(
            new JsonObject
            {
                ["filtered_count"] = found.Count,
                ["item_count"] = rows.Count,
                ["items"] = rows,
                ["page"] = page,
                ["page_count"] = pageCount,
                ["page_size"] = size,
                ["total_count"] = all.Count,
            }
        );
    }

    public static JsonArray ToJson(this IEnumerable<JsonNode?> rows) => new([.. rows]);

    public static JsonArray ToJson(this IEnumerable<string> texts) => texts.Select(text => (JsonNode?)text).ToJson();

    public static void WriteRows(this Utf8JsonWriter json, IEnumerable<JsonObject> rows)
    {
        json.WriteStartArray();
        foreach (var row in rows)
            row.WriteTo(json);
        json.WriteEndArray();
    }

    private static int Positive(string? text, int max) =>
        int.TryParse(text, CultureInfo.InvariantCulture, out var number) && number > 0 && number <= max
            ? number
            : throw AmqpException.Precondition($"page and page_size must be positive, and page_size at most {PageSizeMax}");

    private static Func<string, bool>? FilterOf(ApiCall call)
    {
        if (call.Query("name") is not { } wanted)
            return null;
        if (call.Query("use_regex") != "true")
            return name => name.Contains(wanted, StringComparison.OrdinalIgnoreCase);
        return new NamePattern($"(?i){wanted}").IsMatch;
    }

    private static (double Number, string Text) KeyOf(JsonNode? row, string[] path)
    {
        var value = path.Aggregate(row, (outer, name) => (outer as JsonObject)?[name]);
        return value?.GetValueKind() == JsonValueKind.Number
            ? (double.Parse($"{value}", CultureInfo.InvariantCulture), "")
            : (0, $"{value}");
    }

    private static List<string[]> ColumnsOf(ApiCall call) =>
        [.. call.Query("columns")?.Split(',').Select(column => column.Split('.')) ?? []];

    /// <summary>Reduces a row to the given columns. An empty list selects all columns.</summary>
    private static JsonObject Cut(JsonObject row, List<string[]> columns)
    {
        foreach (var (name, value) in columns is [] ? [] : row.ToList())
        {
            var inner = columns.FindAll(path => path[0] == name).ConvertAll(path => path[1..]);
            if (inner is [])
                row.Remove(name);
            else if (value is JsonObject nested && !inner.Exists(path => path is []))
                Cut(nested, inner);
        }

        return row;
    }
}
