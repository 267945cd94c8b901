using System.Buffers;
using System.Text;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>An option as a .proto file writes it. It has a constant, a string or members.</summary>
/// <param name="Name">The option name. An extension's name begins with a parenthesis.</param>
internal sealed record ProtoOption(string Name, string? Constant = null, byte[]? Bytes = null, List<ProtoOption>? Members = null)
{
    public string Text => Constant ?? Encoding.UTF8.GetString(Bytes ?? []);

    /// <summary>Reads <c>a.b = 1</c> as <c>a = { b: 1 }</c>.</summary>
    public static ProtoOption Read(ProtoTokens tokens, WorkBudget workBudget)
    {
        using var level = workBudget.Descend();
        var name = ReadName(tokens, "(", ")");
        if (tokens.Skip("."))
            return new(name, Members: [Read(tokens, workBudget)]);
        tokens.Expect("=");
        return ReadValue(name, tokens, workBudget);
    }

    /// <summary>Writes the option as a field of a message, such as <c>google.protobuf.FieldOptions</c>.</summary>
    public void WriteTo(ArrayBufferWriter<byte> output, ProtoMessage owner, Func<string, ProtoField?> findExtension)
    {
        var field = Name[0] == '(' ? findExtension(Name[1..]) : owner.Named.GetValueOrDefault(Name);
        if (field is null || owner.Fields.GetValueOrDefault(field.Number) != field)
            throw new SchemaException($"The option {Excerpt.Of(Name.TrimStart('('))} is not defined. Import the file that defines it.");
        if ((field.Message is null) != (Members is null))
            throw new SchemaException($"The option {field.Name} needs a value of the type {field.TypeText}.");
        var inner = new ArrayBufferWriter<byte>();
        Members?.ForEach(member => member.WriteTo(inner, field.Message!, findExtension));
        ProtoWire.Write(output, field, field.IsNumeric ? ProtoWire.NumberOf(field, Text) : new(0, Bytes ?? inner.WrittenMemory));
    }

    private static string ReadName(ProtoTokens tokens, string open, string close)
    {
        if (!tokens.Skip(open))
            return tokens.ReadName();
        var name = tokens.ReadDottedName();
        tokens.Expect(close);
        return $"({name}";
    }

    private static ProtoOption ReadValue(string name, ProtoTokens tokens, WorkBudget workBudget)
    {
        using var level = workBudget.Descend();
        if (tokens.IsAtString)
            return new(name, Bytes: tokens.ReadBytes());
        if (!tokens.Skip("{"))
            return new(name, tokens.ReadConstant());
        List<ProtoOption> members = [];
        while (!tokens.Skip("}"))
        {
            var member = ReadName(tokens, "[", "]");
            tokens.Skip(":");
            if (tokens.Skip("["))
            {
                for (; !tokens.Skip("]"); tokens.Skip(","))
                    members.Add(ReadValue(member, tokens, workBudget));
            }
            else
            {
                members.Add(ReadValue(member, tokens, workBudget));
            }

            tokens.Skip(",");
            tokens.Skip(";");
        }

        return new(name, Members: members);
    }
}
