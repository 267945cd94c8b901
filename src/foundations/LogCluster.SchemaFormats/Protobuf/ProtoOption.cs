using System.Buffers;
using System.Text;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>An option as written in a .proto file. Its value is a constant, a string or a list of nested options.</summary>
/// <param name="Name">The option name. An extension's name begins with a parenthesis.</param>
internal sealed record ProtoOption(string Name, string? Constant = null, byte[]? Bytes = null, List<ProtoOption>? Members = null)
{
    public string Text => Constant ?? Encoding.UTF8.GetString(Bytes ?? []);

    /// <summary>Whether the only member was written as part of the name, as in <c>a.b = 1</c>.</summary>
    public bool IsPath { get; private init; }

    /// <summary>The values of <c>a = [1, 2]</c>, which Confluent accepts although protoc does not.</summary>
    private List<ProtoOption>? Items { get; init; }

    private string ValueText =>
        Items is not null ? $"[{string.Join(", ", Items.Select(item => item.ValueText))}]"
        : Members is not null ? $"{{ {string.Join(", ", Members.Select(one => $"{one.NameIn('[', ']')}: {one.ValueText}"))} }}"
        : Bytes is not null ? $"\"{ProtoTokens.Escape(Bytes)}\""
        : Text;

    /// <summary>Parses one option. A dotted name such as <c>a.b = 1</c> is treated as <c>a = { b: 1 }</c>.</summary>
    public static ProtoOption Read(ProtoTokens tokens, WorkBudget workBudget)
    {
        using var level = workBudget.Descend();
        var name = ReadName(tokens, "(", ")");
        if (tokens.Skip("."))
            return new(name, Members: [Read(tokens, workBudget)]) { IsPath = true };
        tokens.Expect("=");
        return tokens.Next == "[" ? new(name) { Items = ReadValues(name, tokens, workBudget) } : ReadValue(name, tokens, workBudget);
    }

    /// <summary>Writes the option as a field of a message, such as <c>google.protobuf.FieldOptions</c>.</summary>
    public void WriteTo(ArrayBufferWriter<byte> output, ProtoMessage owner, Func<string, ProtoField?> findExtension)
    {
        if (Items is not null)
        {
            Items.ForEach(item => item.WriteTo(output, owner, findExtension));
            return;
        }

        var field = FindField(owner, findExtension);
        var isPackedInAny = Name.Contains('/', StringComparison.Ordinal) && owner.WellKnownName == "Any";
        if (field is null || (owner.Fields.GetValueOrDefault(field.Number) != field && !isPackedInAny))
            throw new SchemaException($"The option {Excerpt.Of(Name.TrimStart('('))} is not defined. Import the file that defines it.");
        if ((field.Message is null) != (Members is null))
            throw new SchemaException($"The option {field.Name} requires a value of the type {field.TypeText}.");
        if (isPackedInAny)
            ProtoWire.Write(output, owner.Fields[1], new(0, Encoding.UTF8.GetBytes(Name[1..])));
        var inner = new ArrayBufferWriter<byte>();
        Members?.ForEach(member => member.WriteTo(inner, field.Message!, findExtension));
        ProtoWire.Write(
            output,
            field,
            field.IsNumeric ? ProtoWire.NumberOf(field, ConstantFor(field), mayRound: true) : new(0, Bytes ?? inner.WrittenMemory)
        );
    }

    /// <summary>Rejects a constant of the wrong kind, and an option that is set twice. <see cref="WriteTo"/> must have succeeded.</summary>
    /// <param name="assigned">The field number paths that earlier options of the same element have set.</param>
    public void Validate(
        ProtoMessage owner,
        Func<string, ProtoField?> findExtension,
        HashSet<string> assigned,
        string path = "",
        bool isInLiteral = false
    )
    {
        if (Items is not null)
        {
            if ($"{owner}" != "confluent.Meta")
                throw new SchemaException($"The option {Excerpt.Of(Name.TrimStart('('))} cannot be a list. Repeat it for each value.");
            Items.ForEach(item => item.Validate(owner, findExtension, assigned, path));
            return;
        }

        var field = FindField(owner, findExtension)!;
        path += $".{field.Number}";
        if (!assigned.Add(path) && !IsPath && !field.IsRepeated)
            throw new SchemaException($"The option {field.Name} is set twice.");
        if (isInLiteral && field.Oneof is { } oneof && !assigned.Add($"{path[..path.LastIndexOf('.')]}.oneof{oneof}"))
            throw new SchemaException($"The option {field.Name} is set together with another field of its oneof.");
        var isValid = Members is not null
            ? !(IsPath && field.IsRepeated)
            : field.IsNumeric == (Bytes is null) && (isInLiteral || field.AcceptsConstant(Text));
        if (!isValid || (!isInLiteral && Name[0] != '(' && Name != field.Name))
            throw new SchemaException($"The option {field.Name} requires its declared name and a value of the type {field.TypeText}.");
        var inner = field.IsRepeated ? new(StringComparer.Ordinal) : assigned;
        Members?.ForEach(member => member.Validate(field.Message!, findExtension, inner, path, isInLiteral: !IsPath));
        if (!IsPath && field.Message?.Required.FirstOrDefault(one => !inner.Contains($"{path}.{one.Number}")) is { } missing)
            throw field.Message.Missing(missing);
    }

    public override string ToString() => IsPath ? $"{NameIn('(', ')')}.{Members![0]}" : $"{NameIn('(', ')')} = {ValueText}";

    /// <summary>Expands the abbreviations that the text format allows inside an option's braces.</summary>
    private string ConstantFor(ProtoField field) =>
        (field.Kind, Text) switch
        {
            (ProtoKind.Bool, "t" or "1") => "true",
            (ProtoKind.Bool, "f" or "0") => "false",
            (ProtoKind.Float or ProtoKind.Double, _) => Text.ToLowerInvariant(),
            _ => Text,
        };

    private string NameIn(char open, char close) => Name[0] == '(' ? $"{open}{Name[1..]}{close}" : Name;

    private ProtoField? FindField(ProtoMessage owner, Func<string, ProtoField?> findExtension) =>
        Name[0] != '('
            ? owner.Named.GetValueOrDefault(Name)
            : findExtension(Name[1..])
                ?? (Name.TrimStart('(', '.').Split($"{owner}.") is ["", var own] ? owner.Named.GetValueOrDefault(own) : null);

    private static string ReadName(ProtoTokens tokens, string open, string close)
    {
        if (!tokens.Skip(open))
            return tokens.ReadName();
        var name = tokens.ReadDottedName();
        if (open == "[" && tokens.Skip("/"))
            name += $"/{tokens.ReadDottedName()}";
        tokens.Expect(close);
        return $"({name}";
    }

    /// <summary>Reads a list in brackets, or a single value.</summary>
    private static List<ProtoOption> ReadValues(string name, ProtoTokens tokens, WorkBudget workBudget)
    {
        if (!tokens.Skip("["))
            return [ReadValue(name, tokens, workBudget)];
        List<ProtoOption> values = [];
        for (; !tokens.Skip("]"); tokens.Skip(","))
            values.Add(ReadValue(name, tokens, workBudget));
        return values;
    }

    private static ProtoOption ReadValue(string name, ProtoTokens tokens, WorkBudget workBudget)
    {
        using var level = workBudget.Descend();
        if (tokens.IsAtString)
            return new(name, Bytes: tokens.ReadBytes());
        var close = tokens.Skip("<") ? ">" : "}";
        if (close == "}" && !tokens.Skip("{"))
            return new(name, tokens.ReadConstant());
        List<ProtoOption> members = [];
        while (!tokens.Skip(close))
        {
            var member = ReadName(tokens, "[", "]");
            tokens.Skip(":");
            members.AddRange(ReadValues(member, tokens, workBudget));
            tokens.Skip(",");
            tokens.Skip(";");
        }

        return new(name, Members: members);
    }
}
