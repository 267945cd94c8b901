using System.Collections;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Fuzz.Nodes;
using LogCluster.Golden.Messages;
using LogCluster.Protocol;
using LogCluster.Protocol.Generator.Model;

namespace LogCluster.Fuzz.Costs;

/// <summary>
/// A request in which one array has very many entries, while everything else names what a <see cref="CrowdedNode"/> has. The schema gives
/// all such requests of an API, so new fields and our own tagged fields are covered without a change here.
/// </summary>
/// <param name="Path">The array, as in <c>.Topics.Partitions</c>.</param>
/// <param name="Varied">The field that differs between the entries: empty if none does, <see cref="Everything"/> if all do.</param>
internal sealed record SwollenRequest(ApiInfo Api, short Version, string Path, string Varied, SwollenShape Shape)
{
    private const string Everything = "*";

    private MessageSchema Schema => RequestMaker.Schemas[$"{Api.Name}Request"];

    public static IEnumerable<SwollenRequest> AllOf(ApiInfo api, short version)
    {
        var plain = new SwollenRequest(api, version, "", "", SwollenShape.Full);
        return plain.Within(plain.Schema.Body, "");
    }

    /// <summary>True if the client says how long the request waits.</summary>
    public bool IsPoll => FieldsOf(Schema.Body).Any(one => one.Name == "MaxWaitMs");

    private IEnumerable<FieldSchema> FieldsOf(StructSchema type) => type.Fields.Where(field => field.Versions.Contains(Version));

    private IEnumerable<SwollenRequest> Within(StructSchema type, string path)
    {
        foreach (var field in FieldsOf(type))
        {
            var entry = field.Type.StructName is { } name ? Schema.FindStruct(name) : null;
            var swollen = this with { Path = $"{path}.{field.Name}" };
            foreach (var request in field.Type.IsArray ? swollen.Variants(entry, isNested: path.Length > 0) : [])
                yield return request;
            foreach (var request in entry is null ? [] : Within(entry, swollen.Path))
                yield return request;
        }
    }

    private IEnumerable<SwollenRequest> Variants(StructSchema? entry, bool isNested)
    {
        var fields = entry is null ? [] : FieldsOf(entry).ToList();
        var hasOptions = fields.Exists(field => field.Tag is not null || field.Nullable.Contains(Version));
        string[] varied = entry is null
            ? ["", Everything]
            : ["", .. fields.Where(field => !field.Type.IsArray).Select(field => field.Name)];
        foreach (var name in varied)
        {
            yield return this with
            {
                Varied = name,
            };
            if (hasOptions)
                yield return this with
                {
                    Varied = name,
                    Shape = SwollenShape.Bare,
                };
        }

        yield return this with
        {
            Shape = SwollenShape.LongNames,
        };
        yield return this with
        {
            Varied = Everything,
            Shape = SwollenShape.LongNames,
        };
        if (isNested)
            yield return this with
            {
                Varied = Everything,
                Shape = SwollenShape.Nested,
            };
    }

    /// <summary>The bytes of the request with about so many entries in the array.</summary>
    public byte[] Encode(CrowdedNode node, int entryCount) => FuzzedConnection.Encode(Api, Version, Build(node, entryCount), "fuzz", 1);

    private IMessage Build(CrowdedNode node, int entryCount)
    {
        var depth = Path.Count(letter => letter == '.');
        var request = MessageType.Find(Schema.Name)!.Create();
        Fill(request, Schema.Body, "", null);
        return request;

        void Fill(object target, StructSchema type, string path, int? index)
        {
            foreach (var field in FieldsOf(type))
            {
                var property = target.GetType().GetProperty(field.Name)!;
                var number = Varied == Everything || Varied == field.Name ? index : null;
                var isLeftOut = Shape == SwollenShape.Bare && path == Path && number is null;
                if (isLeftOut && field.Nullable.Contains(Version))
                    property.SetValue(target, null);
                else if (!isLeftOut || field.Tag is null)
                    property.SetValue(target, Value(field, property.PropertyType, $"{path}.{field.Name}", number));
            }
        }

        object? Value(FieldSchema field, Type type, string path, int? number)
        {
            type = Nullable.GetUnderlyingType(type) ?? type;
            var isOnPath = $"{Path}.".StartsWith($"{path}.", StringComparison.Ordinal);
            var isUnusual = !isOnPath && number is null && node.IsUnusual(field.Name);
            if (!field.Type.IsArray)
                return isUnusual && field.Nullable.Contains(Version) ? null : Entry(field, type, path, number);
            var count =
                isOnPath && Shape == SwollenShape.Nested ? (int)Math.Pow(entryCount, 1.0 / depth)
                : path == Path ? entryCount
                : isUnusual ? 0
                : 1;
            var list = (IList)Activator.CreateInstance(type)!;
            for (var i = 0; i < count; i++)
            {
                var differs = path == Path && Varied.Length > 0;
                list.Add(differs || i == 0 ? Entry(field, type.GetGenericArguments()[0], path, differs ? i : null) : list[0]);
            }

            return list;
        }

        object Entry(FieldSchema field, Type type, string path, int? number)
        {
            if (field.Type.StructName is not { } name)
                return Scalar(node, field, type, path, number);
            var part = Activator.CreateInstance(type)!;
            Fill(part, Schema.FindStruct(name), path, number);
            return part;
        }
    }

    private object Scalar(CrowdedNode node, FieldSchema field, Type type, string path, int? number)
    {
        // A long topic name is refused early, so entries that are all alike keep the real one.
        var isLong =
            Shape == SwollenShape.LongNames
            && !path.StartsWith(Path, StringComparison.Ordinal)
            && (Varied == Everything || node.Text(path) != CrowdedNode.Topic)
            && node.Text(path).Length > 0;
        return field.Type.Element switch
        {
            WireType.String => number is not null ? $"n{number}"
            : isLong ? new string('x', 30_000)
            : node.Text(path),
            WireType.Uuid => number is null ? node.TopicId : Uuid.Random(Random.Shared),
            // To create thousands of topics is expensive by nature.
            WireType.Bool => field.Name is not ("AllowAutoTopicCreation" or "IsRenewAck" or "FillsGapsOnly" or "ShutdownApplication"),
            WireType.Records => new RecordData(CrowdedNode.SmallBatch),
            WireType.Bytes => (ReadOnlyMemory<byte>)RequestMaker.Subscription(),
            _ => RequestMaker.Number(number ?? NumberToWait(field.Name) ?? node.Number(field.Name), field.Type.Element, type),
        };
    }

    private long? NumberToWait(string field) =>
        Shape != SwollenShape.Waiting
            ? null
            : field switch
            {
                "MaxWaitMs" => 60_000,
                "MinBytes" => 1,
                "FetchOffset" => CrowdedNode.RecordCount,
                // A session would merge the entries.
                "SessionEpoch" => -1,
                _ => null,
            };

    public override string ToString() => $"{Api.Name} {Version} {Path}, {(Varied.Length == 0 ? "all alike" : $"{Varied} varies")}, {Shape}";
}

internal enum SwollenShape
{
    /// <summary>The entries have all their fields, tagged ones too.</summary>
    Full,

    /// <summary>The entries have null where they may, which often means "all".</summary>
    Bare,

    /// <summary>The names around the array are very long. A node must not copy them for each entry.</summary>
    LongNames,

    /// <summary>The arrays around the array repeat it.</summary>
    Nested,

    /// <summary>A long poll that finds nothing, so that the node holds its entries.</summary>
    Waiting,
}
