using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// Prints a resolved descriptor as a .proto file. Messages keep their order, because records name them by their positions. Single use.
/// </summary>
/// <param name="isSorted">Whether to sort imports, enums and fields.</param>
internal sealed class ProtoPrinter(FileDescriptorProto file, ProtoTypes types, bool isSorted, WorkBudget workBudget)
{
    private readonly StringBuilder _text = new();
    private int _depth;

    /// <summary>The number of the first binary option that was not printed, because no import defines it.</summary>
    public int? UnknownOption { get; private set; }

    public string Print(List<ProtoMessage> messages)
    {
        Line(
            file.Syntax == "editions"
                ? $"edition = {Quoted($"{file.Edition}".TrimStart('_'))};"
                : $"syntax = {Quoted(file.Syntax.Length > 0 ? file.Syntax : "proto2")};"
        );
        if (file.Package.Length > 0)
            Line($"package {file.Package};");
        var (exported, weak) = (file.PublicDependency.ToHashSet(), file.WeakDependency.ToHashSet());
        foreach (var (index, path) in Sorted(file.Dependency.Index(), import => import.Item))
            Line($"import {(exported.Contains(index) ? "public " : weak.Contains(index) ? "weak " : "")}{Quoted(path)};");
        PrintOptions(file.Options);
        PrintMembers(owner: null, messages, file.Extension, file.EnumType);
        foreach (var service in file.Service)
            Block($"service {service.Name}", service.Options, () => service.Method.ToList().ForEach(PrintMethod));
        return _text.ToString();
    }

    private static string Quoted(string text) => $"\"{ProtoTokens.Escape(Encoding.UTF8.GetBytes(text))}\"";

    private static string RangeText(int first, int last) => first == last ? $"{first}" : $"{first} to {last}";

    private static string Brackets(List<string> options) => options is [] ? "" : $" [{string.Join(", ", options)}]";

    private IEnumerable<T> Sorted<T>(IEnumerable<T> items, Func<T, string> keyOf) =>
        isSorted ? items.OrderBy(keyOf, StringComparer.Ordinal) : items;

    private void Line(string line)
    {
        workBudget.Spend(4L * (_depth + line.Length));
        _text.Append(' ', 2 * _depth).Append(line).Append('\n');
    }

    private void Block(string head, IMessage? options, Action printBody)
    {
        using var level = workBudget.Descend();
        if (_depth == 0)
            Line("");
        Line($"{head} {{");
        _depth++;
        PrintOptions(options);
        printBody();
        _depth--;
        Line("}");
    }

    private void PrintMethod(MethodDescriptorProto method) =>
        Block(
            $"rpc {method.Name}({(method.ClientStreaming ? "stream " : "")}{method.InputType}) "
                + $"returns ({(method.ServerStreaming ? "stream " : "")}{method.OutputType})",
            method.Options,
            () => { }
        );

    private void PrintMessage(string head, ProtoMessage message) => Block(head, message.Descriptor.Options, () =>
        {
            var type = message.Descriptor;
            PrintReserved(type.ReservedRange.Select(range => (range.Start, range.End - 1)), type.ReservedName);
            foreach (var range in type.ExtensionRange)
                Line($"extensions {RangeText(range.Start, range.End - 1)}{Brackets(OptionsOf(range.Options))};");
            PrintMembers(type, message.Nested, [.. type.Field, .. type.Extension], type.EnumType);
        });

    /// <summary>
    /// Prints fields, messages and enums. A map or group field implicitly declares a message, so earlier messages must be printed first.
    /// </summary>
    private void PrintMembers(
        DescriptorProto? owner,
        List<ProtoMessage> messages,
        IList<FieldDescriptorProto> fields,
        IList<EnumDescriptorProto> enums
    )
    {
        var implied = fields.Select(ImpliedBy).OfType<ProtoMessage>().ToHashSet();
        var positions = messages.Index().ToDictionary(one => one.Item, one => one.Index);
        var printedCount = 0;
        var ordered = fields.OrderBy(field => isSorted && implied.Count == 0 ? field.Number : 0).Index();
        foreach (
            var group in ordered.GroupBy(
                one => one.Item is { HasOneofIndex: true, Proto3Optional: false } ? one.Item.OneofIndex : ~one.Index,
                one => one.Item
            )
        )
        {
            var members = group.ToList();
            PrintMessagesBefore(members.Max(field => ImpliedBy(field) is { } type ? positions.GetValueOrDefault(type) : 0));
            if (owner?.OneofDecl.ElementAtOrDefault(group.Key) is { } oneof)
                Block($"oneof {oneof.Name}", oneof.Options, () => members.ForEach(PrintField));
            else if (members[0].Extendee is { Length: > 0 } extendee)
                Block($"extend {extendee}", options: null, () => members.ForEach(PrintField));
            else
                members.ForEach(PrintField);
        }

        PrintMessagesBefore(messages.Count);
        foreach (var type in Sorted(enums, type => type.Name))
            Block($"enum {type.Name}", type.Options, () => PrintValues(type));

        void PrintMessagesBefore(int position)
        {
            for (; printedCount < position; printedCount++)
            {
                if (!implied.Contains(messages[printedCount]))
                    PrintMessage($"message {messages[printedCount].Descriptor.Name}", messages[printedCount]);
            }
        }
    }

    private ProtoMessage? ImpliedBy(FieldDescriptorProto field) =>
        types.Messages.GetValueOrDefault(field.TypeName) is { } type
        && (field.Type == ProtoKind.Group || (type.IsMapEntry && field.Label == ProtoLabel.Repeated))
            ? type
            : null;

    private void PrintValues(EnumDescriptorProto type)
    {
        PrintReserved(type.ReservedRange.Select(range => (range.Start, range.End)), type.ReservedName);
        foreach (var value in type.Value)
            Line($"{value.Name} = {value.Number}{Brackets(OptionsOf(value.Options))};");
    }

    private void PrintReserved(IEnumerable<(int First, int Last)> ranges, IList<string> names)
    {
        foreach (var (first, last) in ranges)
            Line($"reserved {RangeText(first, last)};");
        foreach (var name in names)
            Line($"reserved {(file.Syntax == "editions" ? name : Quoted(name))};");
    }

    private void PrintField(FieldDescriptorProto field)
    {
        var options = OptionsOf(field.Options);
        if (field.JsonName.Length > 0 && field.JsonName != ProtoParser.CamelCase(field.Name))
            options.Insert(0, $"json_name = {Quoted(field.JsonName)}");
        if (field.HasDefaultValue)
            options.Insert(
                0,
                "default = "
                    + field.Type switch
                    {
                        ProtoKind.String => Quoted(field.DefaultValue),
                        ProtoKind.Bytes => $"\"{field.DefaultValue}\"",
                        _ => field.DefaultValue,
                    }
            );
        var hasLabel =
            field.Label is ProtoLabel.Repeated or ProtoLabel.Required
            || field.Proto3Optional
            || (file.Syntax is "" or "proto2" && !field.HasOneofIndex);
        var (label, end) = (hasLabel ? $"{field.Label} ".ToLowerInvariant() : "", $"= {field.Number}{Brackets(options)}");
        if (ImpliedBy(field) is not { } type)
            Line($"{label}{ProtoField.TypeTextOf(field)} {field.Name} {end};");
        else if (field.Type == ProtoKind.Group)
            PrintMessage($"{label}group {type.Descriptor.Name} {end}", type);
        else
            Line($"map<{type.Fields[1].TypeText}, {type.Fields[2].TypeText}> {field.Name} {end};");
    }

    private void PrintOptions(IMessage? options) => OptionsOf(options).ForEach(option => Line($"option {option};"));

    private List<string> OptionsOf(IMessage? options) =>
        options is null
            ? []
            :
            [
                .. MembersOf(types.Messages[BuiltInProtos.NameOf(options)], options.ToByteArray())
                    .Select(one => $"{one.Name.Replace('[', '(').Replace(']', ')')} = {one.Text}"),
                .. types.UnresolvedOptions.GetValueOrDefault(options, []).Select(option => $"{option}"),
            ];

    private List<(string Name, string Text)> MembersOf(ProtoMessage message, ReadOnlyMemory<byte> bytes)
    {
        using var level = workBudget.Descend();
        return
        [
            .. from found in ProtoWire.Read(message, bytes, workBudget, number => UnknownOption ??= number)
            let field = message.Fields[found.Key]
            from value in found.Value
            select (field.Name, TextOf(field, value)),
        ];
    }

    private string TextOf(ProtoField field, ProtoValue value)
    {
        var text = field switch
        {
            { Message: { } message } =>
                $"{{ {string.Join(", ", MembersOf(message, value.Bytes).Select(one => $"{one.Name}: {one.Text}"))} }}",
            { IsNumeric: false } => $"\"{ProtoTokens.Escape(value.Bytes.ToArray())}\"",
            { Symbols: null } => ProtoWire
                .TextOf(field, value.Bits)
                .ToLowerInvariant()
                .Replace("infinity", "inf", StringComparison.Ordinal),
            _ => ProtoWire.TextOf(field, value.Bits),
        };
        workBudget.Spend(4L * (field.Name.Length + text.Length));
        return text;
    }
}
