using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// Checks Protobuf compatibility by the rules of "Updating a message type" in the language guide. Message names must match too, because
/// deserializers look up classes by name. A number may only widen, because a reader truncates values silently. Single use.
/// </summary>
internal sealed class ProtoEvolution(WorkBudget workBudget)
{
    private const string NewNumber = "Keep the field as it is, or use a new number";

    private readonly HashSet<ProtoMessage> _compared = [];
    private readonly List<Conflict> _conflicts = [];

    public List<Conflict> ConflictsOf(Dictionary<string, ProtoMessage> reader, IEnumerable<ProtoMessage> writer)
    {
        foreach (var written in writer.Where(message => !message.IsMapEntry))
        {
            if (reader.TryGetValue(written.Name, out var read))
                Compare(read, written);
            else
                Add($"{written}", "the reader lacks this message", "Keep the package, and each message with its name");
        }

        return _conflicts;
    }

    /// <summary>Maps a type to a representative of the types with the same wire encoding.</summary>
    private static ProtoKind FamilyOf(ProtoKind kind) =>
        kind switch
        {
            ProtoKind.Int32 or ProtoKind.Uint32 or ProtoKind.Uint64 or ProtoKind.Bool or ProtoKind.Enum => ProtoKind.Int64,
            ProtoKind.Sint32 => ProtoKind.Sint64,
            ProtoKind.Sfixed32 => ProtoKind.Fixed32,
            ProtoKind.Sfixed64 => ProtoKind.Fixed64,
            _ => kind,
        };

    /// <summary>Returns whether a type can hold every value of another type with the same wire encoding.</summary>
    private static bool Holds(ProtoKind reader, ProtoKind writer) =>
        reader == writer
        || (writer, reader)
            is
                (ProtoKind.Bool, _)
                or
                (ProtoKind.Int32 or ProtoKind.Enum, ProtoKind.Int32 or ProtoKind.Enum or ProtoKind.Int64)
                or
                (ProtoKind.Uint32, ProtoKind.Uint64 or ProtoKind.Int64)
                or
                (ProtoKind.Sint32, ProtoKind.Sint64);

    private void Compare(ProtoMessage reader, ProtoMessage writer)
    {
        using var level = workBudget.Descend();
        if (!_compared.Add(writer))
            return;
        workBudget.Spend((WorkBudget.PartSteps + (long)reader.Name.Length) * (reader.Fields.Count + writer.Fields.Count));
        foreach (var field in reader.Fields.Values)
        {
            var (written, place) = (writer.Fields.GetValueOrDefault(field.Number), $"{reader}.{field.Name}");
            if (field.IsRequired && written?.IsRequired != true)
                Add(place, "the reader requires this field, and the writer may omit it", "Add or remove only optional fields");
            if (written is not null)
                Compare(field, written, place);
        }

        foreach (var lost in writer.Fields.Values.Where(field => field.Oneof is not null && !reader.Fields.ContainsKey(field.Number)))
            Add($"{writer}.{lost.Name}", "the reader lacks this field of a oneof, and would see no choice", "Keep the fields of a oneof");
        foreach (
            var oneof in reader
                .Fields.Values.Where(field => field.Oneof is not null && writer.Fields.ContainsKey(field.Number))
                .GroupBy(field => field.Oneof)
        )
        {
            if (oneof.DistinctBy(field => writer.Fields[field.Number].Oneof ?? -field.Number).ToList() is [var first, var second, ..])
                Add(
                    $"{reader}.{second.Name}",
                    $"the writer may also set {first.Name}, and the reader's oneof keeps only one of them",
                    "Move at most one field into a oneof, and only into a new one"
                );
        }
    }

    private void Compare(ProtoField reader, ProtoField writer, string place)
    {
        // Not the other way: a reader refuses a string that is not UTF-8.
        var isSameEncoding =
            FamilyOf(reader.Kind) == FamilyOf(writer.Kind) || (writer.Kind, reader.Kind) is (ProtoKind.String, ProtoKind.Bytes);
        if (!isSameEncoding || (reader.Message?.Name != writer.Message?.Name && !(reader.IsMap && writer.IsMap)))
            Add(place, $"the writer's {writer.TypeText} cannot be read as {reader.TypeText}", NewNumber);
        else if (writer.IsNumeric && !Holds(reader.Kind, writer.Kind))
            Add(place, $"the reader's {reader.TypeText} cannot hold every value of the writer's {writer.TypeText}", NewNumber);
        else if (writer is { IsRepeated: true, IsNumeric: true } && !reader.IsRepeated)
            Add(place, "the writer has a list of numbers, and the reader only one", NewNumber);
        else if (reader.Message is { } message)
            Compare(message, writer.Message!);
    }

    private void Add(string place, string problem, string remedy)
    {
        if (_conflicts.Count < Conflict.CountMax)
            _conflicts.Add(new(place, problem, remedy));
    }
}
