using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>Checks Avro compatibility by the "Schema Resolution" rules of the specification. Single use.</summary>
internal sealed class AvroResolution(WorkBudget workBudget)
{
    private readonly HashSet<(AvroType, AvroType)> _compared = [];
    private readonly List<Conflict> _conflicts = [];

    public List<Conflict> ConflictsOf(AvroType reader, AvroType writer)
    {
        Compare(reader, writer, reader.ShortName ?? "the schema");
        return _conflicts;
    }

    private void Compare(AvroType reader, AvroType writer, string place)
    {
        using var level = workBudget.Descend();
        if (writer.Kind == AvroKind.Union)
        {
            foreach (var branch in writer.Branches)
                Compare(reader, branch, place);
            return;
        }

        AvroType[] candidates = reader.Kind == AvroKind.Union ? reader.Branches : [reader];
        var match = candidates.Where(one => Matches(one, writer)).MaxBy(one => one.Label == writer.Label);
        if (match is null)
            Add(
                place,
                $"the writer's {writer} cannot be read as {reader}",
                reader.Kind == writer.Kind
                    ? $"Keep the name, or give the reader the alias {writer}"
                    : "Keep the type, or give the reader a union with both"
            );
        else if (_compared.Add((match, writer)))
            CompareContent(match, writer, place);
    }

    private bool Matches(AvroType reader, AvroType writer)
    {
        workBudget.Spend(WorkBudget.PartSteps + reader.Aliases.Length);
        return (writer.Kind, reader.Kind) switch
        {
            (>= AvroKind.Int and <= AvroKind.Double, <= AvroKind.Double) => reader.Kind >= writer.Kind,
            (AvroKind.Bytes or AvroKind.String, AvroKind.Bytes or AvroKind.String) => true,
            _ => reader.Kind == writer.Kind
                && (reader.ShortName == writer.ShortName || reader.Aliases.Contains(writer.FullName, StringComparer.Ordinal)),
        };
    }

    private void CompareContent(AvroType reader, AvroType writer, string place)
    {
        workBudget.Spend(WorkBudget.PartSteps * (reader.Symbols.Length + writer.Symbols.Length + writer.Fields.Length));
        if (reader.Element is { } element)
            Compare(element, writer.Element!, $"{place}[]");
        if (reader.SizeBytes != writer.SizeBytes)
            Add(place, $"the writer has {writer.SizeBytes} bytes, and the reader {reader.SizeBytes}", "Keep the size");
        if (reader.Scale - writer.Scale is not (null or 0))
            Add(place, $"the writer's decimal has the scale {writer.Scale}, and the reader's {reader.Scale}", "Keep the scale");
        if (!reader.HasDefaultSymbol && writer.Symbols.Except(reader.Symbols, StringComparer.Ordinal).FirstOrDefault() is { } symbol)
            Add(place, $"the reader's enum lacks the symbol {symbol}", "Keep the symbols, or give the reader's enum a default");
        var written = writer.Fields.ToDictionary(field => field.Name, StringComparer.Ordinal);
        foreach (var field in reader.Fields)
        {
            workBudget.Spend(WorkBudget.PartSteps * (1 + field.Aliases.Length));
            var inner = $"{reader.ShortName}.{field.Name}";
            if (field.Aliases.Prepend(field.Name).FirstOrDefault(written.ContainsKey) is { } name)
                Compare(field.Type, written[name].Type, inner);
            else if (field.Default is null)
                Add(inner, "the writer lacks this field, and the reader has no default for it", "Add or remove only fields with a default");
        }
    }

    private void Add(string place, string problem, string remedy)
    {
        if (_conflicts.Count < Conflict.CountMax)
            _conflicts.Add(new(place, problem, remedy));
    }
}
