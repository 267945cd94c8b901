using System.Globalization;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using LogCluster.Admin.Connections;

namespace LogCluster.Wording.ClusterFiles;

/// <summary>
/// The permitted form of a value in a file. The same shape validates the value and describes it as JSON Schema, so that editors and the
/// reader agree.
/// </summary>
internal abstract partial record Shape
{
    /// <summary>Returns the value in its standard form, with defaults filled in. Throws <see cref="AdminException"/>.</summary>
    public abstract JsonNode? Read(FileNode node, FilePlace place);

    public abstract JsonObject ToSchema();

    private static JsonArray ListOf(params IEnumerable<string> words) => new([.. words.Select(word => (JsonNode)word)]);

    /// <summary>Runs a rule that does not know where its input stands, and adds the place to its error.</summary>
    private static T At<T>(FilePlace place, Func<T> rule)
    {
        try
        {
            return rule();
        }
        catch (AdminException e)
        {
            throw place.Error(e.Message);
        }
    }

    private static IEnumerable<(string Name, FileNode Value, FilePlace Place)> FieldsOf(FileNode node, FilePlace place)
    {
        var names = new HashSet<string>(StringComparer.Ordinal);
        foreach (
            var (name, value) in (node as FileNode.Mapping)?.Fields ?? throw place.Error("The value must be a mapping of names to values.")
        )
        {
            if (!names.Add(name.Text))
                throw place.Field(name).Error("The field is repeated.");
            yield return (name.Text, value, place.Field(name));
        }
    }

    [GeneratedRegex(@"\A-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?\z", RegexOptions.ExplicitCapture)]
    private static partial Regex JsonNumber();

    /// <param name="Parse">Validates the text, and returns its standard form.</param>
    public sealed record Text(Func<string, JsonNode>? Parse = null) : Shape
    {
        public bool MayBeEmpty { get; init; }

        public bool MayBeNumber { get; init; }

        /// <summary>The values that editors offer. Without <see cref="Parse"/>, no others are valid.</summary>
        public string[]? Choices { get; init; }

        public override JsonNode Read(FileNode node, FilePlace place) =>
            node switch
            {
                FileNode.Scalar { Text: "" } when !MayBeEmpty => throw place.Error("The value must not be empty."),
                FileNode.Scalar scalar when Parse is not null => At(place, () => Parse(scalar.Text)),
                FileNode.Scalar scalar when Choices?.Contains(scalar.Text, StringComparer.Ordinal) == false => throw place.Error(
                    $"The value must be one of: {string.Join(", ", Choices)}."
                ),
                FileNode.Scalar scalar => scalar.Text,
                _ => throw place.Error("The value must be text."),
            };

        public override JsonObject ToSchema() =>
            Choices is not null
                ? new() { ["enum"] = ListOf(Choices) }
                : new() { ["type"] = MayBeNumber ? ListOf("number", "string") : "string" };
    }

    public sealed record WholeNumber(long Min, long Max) : Shape
    {
        public override JsonNode Read(FileNode node, FilePlace place) =>
            node is FileNode.Scalar { IsQuoted: false } scalar
            && JsonNumber().IsMatch(scalar.Text)
            && long.TryParse(scalar.Text, CultureInfo.InvariantCulture, out var number)
            && number >= Min
            && number <= Max
                ? number
                : throw place.Error($"The value must be a whole number from {Min} to {Max}, without quotes.");

        public override JsonObject ToSchema() =>
            new()
            {
                ["type"] = "integer",
                ["minimum"] = Min,
                ["maximum"] = Max,
            };
    }

    public sealed record Flag : Shape
    {
        public override JsonNode Read(FileNode node, FilePlace place) =>
            node is FileNode.Scalar { IsQuoted: false } scalar && bool.TryParse(scalar.Text, out var flag)
                ? flag
                : throw place.Error("The value must be true or false, without quotes.");

        public override JsonObject ToSchema() => new() { ["type"] = "boolean" };
    }

    /// <summary>Kafka settings. Each value becomes text, and a list is joined with commas.</summary>
    public sealed record Settings : Shape
    {
        public override JsonNode Read(FileNode node, FilePlace place) =>
            new JsonObject(
                from field in FieldsOf(node, place)
                let items = field.Value is FileNode.Sequence list ? list.Items : [field.Value]
                let texts = items.Select(item =>
                    (item as FileNode.Scalar)?.Text
                    ?? throw field.Place.Error("A setting requires a string, a number, a Boolean or a list.")
                )
                select KeyValuePair.Create<string, JsonNode?>(field.Name, Units.ParseSetting(field.Name, string.Join(',', texts)))
            );

        public override JsonObject ToSchema() =>
            new()
            {
                ["type"] = "object",
                ["additionalProperties"] = new JsonObject { ["type"] = ListOf("string", "number", "boolean", "array") },
            };
    }

    /// <summary>An AMQP field table, whose values keep their types.</summary>
    public sealed record Table : Shape
    {
        public override JsonNode Read(FileNode node, FilePlace place) => ReadTable(node, place, depth: 0);

        public override JsonObject ToSchema() => new() { ["type"] = "object" };

        private static JsonObject ReadTable(FileNode node, FilePlace place, int depth) =>
            new(FieldsOf(node, place).Select(field => KeyValuePair.Create(field.Name, ReadValue(field.Value, field.Place, depth + 1))));

        /// <summary>Aliases can nest values deeper than the syntax permits, so this method checks the depth again.</summary>
        private static JsonNode? ReadValue(FileNode node, FilePlace place, int depth) =>
            node switch
            {
                _ when depth > FileNode.DepthMax => throw place.Error($"Values are nested more than {FileNode.DepthMax} levels deep."),
                FileNode.Mapping => ReadTable(node, place, depth),
                FileNode.Sequence list => new JsonArray([
                    .. list.Items.Select((item, at) => ReadValue(item, place.Item(at, item), depth + 1)),
                ]),
                FileNode.Scalar { IsQuoted: false } plain when bool.TryParse(plain.Text, out var flag) => flag,
                FileNode.Scalar { IsQuoted: false } plain when JsonNumber().IsMatch(plain.Text) => ReadNumber(plain.Text, place),
                FileNode.Scalar scalar => scalar.Text,
                _ => null,
            };

        private static JsonNode ReadNumber(string text, FilePlace place) =>
            long.TryParse(text, CultureInfo.InvariantCulture, out var whole) ? (JsonNode)whole
            : double.Parse(text, CultureInfo.InvariantCulture) is var real && double.IsFinite(real) ? (JsonNode)real
            : throw place.Error("The number is too large.");
    }

    /// <param name="KeyOf">Identifies an entry, so that a second entry for the same resource is an error.</param>
    public sealed record List(Shape Item, Func<JsonObject, object>? KeyOf = null) : Shape
    {
        public override JsonNode Read(FileNode node, FilePlace place)
        {
            var (values, lines) = (new JsonArray(), new Dictionary<object, long>());
            foreach (var (index, item) in ((node as FileNode.Sequence)?.Items ?? throw place.Error("The value must be a list.")).Index())
            {
                var value = Item.Read(item, place.Item(index, item));
                if (KeyOf?.Invoke(value!.AsObject()) is { } key && !lines.TryAdd(key, item.Line))
                    throw place.Item(index, item).Error($"The file lists this resource twice, first on line {lines[key]}.");
                values.Add(value);
            }

            return values;
        }

        public override JsonObject ToSchema() => new() { ["type"] = "array", ["items"] = Item.ToSchema() };
    }

    /// <summary>A mapping with known fields. An unknown field is an error, because a misspelled "deny" would allow access.</summary>
    public sealed record Entry(params EntryField[] Fields) : Shape
    {
        /// <summary>Checks the fields together, and throws <see cref="AdminException"/>.</summary>
        public Action<JsonObject>? Check { get; init; }

        public override JsonNode Read(FileNode node, FilePlace place)
        {
            var entry = new JsonObject();
            foreach (var (name, value, inner) in FieldsOf(node, place))
            {
                var field = Array.Find(Fields, known => known.Name == name) ?? throw inner.Error(DescribeUnknown(name));
                if (value is not FileNode.Null)
                    entry[name] = field.Shape.Read(value, inner);
                else if (field.Shape is List)
                    entry[name] = new JsonArray();
            }

            foreach (var field in Fields.Where(field => !entry.ContainsKey(field.Name)))
            {
                if (field.IsRequired)
                    throw place.Error($"The field {field.Name} is required.");
                if (field.Default is { } value)
                    entry[field.Name] = value.DeepClone();
            }

            return At(place, () =>
            {
                Check?.Invoke(entry);
                return entry;
            });
        }

        public override JsonObject ToSchema()
        {
            var schema = new JsonObject
            {
                ["type"] = "object",
                ["additionalProperties"] = false,
                ["properties"] = new JsonObject(
                    Fields.Select(field => KeyValuePair.Create<string, JsonNode?>(field.Name, field.ToSchema()))
                ),
            };
            if (Array.FindAll(Fields, field => field.IsRequired) is [_, ..] required)
                schema["required"] = ListOf(required.Select(field => field.Name));
            return schema;
        }

        private string DescribeUnknown(string name) =>
            $"The field is unknown.{NearestWord.Suggest(Excerpt.Of(name), Fields.Select(field => field.Name))} "
            + $"The fields are: {string.Join(", ", Fields.Select(field => field.Name))}.";
    }
}

/// <summary>A field of a <see cref="Shape.Entry"/>.</summary>
/// <param name="Default">The value of an omitted field; null to leave it out.</param>
internal sealed record EntryField(string Name, Shape Shape, string Description, JsonNode? Default = null, bool IsRequired = false)
{
    public JsonObject ToSchema()
    {
        var schema = Shape.ToSchema();
        schema.Insert(0, "description", Description);
        if (Default is not null)
            schema["default"] = Default.DeepClone();
        return schema;
    }
}
