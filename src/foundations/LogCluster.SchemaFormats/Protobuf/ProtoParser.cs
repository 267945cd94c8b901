using Google.Protobuf;
using Google.Protobuf.Collections;
using Google.Protobuf.Reflection;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>Parses a proto2, proto3 or edition 2023 .proto file into a descriptor with unresolved names and options. Single use.</summary>
internal sealed class ProtoParser(string text, WorkBudget workBudget)
{
    public const int FieldNumberMax = (1 << 29) - 1;

    /// <summary>The maximum message nesting depth, as in protoc.</summary>
    private const int NestingMax = 32;

    private static readonly Dictionary<string, ProtoKind> Scalars = Enum.GetValues<ProtoKind>()
        .Except([ProtoKind.Message, ProtoKind.Enum])
        .ToDictionary(ProtoField.WordOf, StringComparer.Ordinal);

    private readonly ProtoTokens _tokens = new(text, workBudget);
    private readonly FileDescriptorProto _file = new();

    /// <summary>The names of the enclosing messages, each preceded by a dot.</summary>
    private string _scope = "";

    public List<(IMessage Target, string Scope, ProtoOption Option)> Options { get; } = [];

    /// <inheritdoc cref="ProtoTokens.Violation"/>
    public string? Violation => _tokens.Violation;

    public static string CamelCase(string name) =>
        string.Concat(
            name.Split('_').Select((word, at) => at == 0 || word.Length == 0 ? word : char.ToUpperInvariant(word[0]) + word[1..])
        );

    public FileDescriptorProto Parse()
    {
        for (var isFirst = true; _tokens.Next.Length > 0; isFirst = false)
        {
            _tokens.Check(isFirst || _tokens.Next is not ("syntax" or "edition"), "the syntax or edition must be the first statement");
            _tokens.Check(_tokens.Next != "package" || !_file.HasPackage, "a file can have only one package");
            if (_tokens.Next is "syntax" or "edition")
                ReadSyntax();
            else if (_tokens.Skip("package"))
                _file.Package = Ended(_tokens.ReadDottedName());
            else if (_tokens.Skip("import"))
                ReadImport();
            else if (_tokens.Skip("option"))
                Options.Add((_file.Options ??= new(), _scope, Ended(ProtoOption.Read(_tokens, workBudget))));
            else if (_tokens.Skip("message"))
                _file.MessageType.Add(ReadMessage(_tokens.ReadName()));
            else if (_tokens.Skip("enum"))
                _file.EnumType.Add(ReadEnum());
            else if (_tokens.Skip("service"))
                _file.Service.Add(ReadService());
            else if (_tokens.Skip("extend"))
                ReadExtensions(_file.Extension, _file.MessageType);
            else if (!_tokens.Skip(";"))
                throw _tokens.Fault("a message, an enum or another declaration");
        }

        return _file;
    }

    private T Ended<T>(T statement)
    {
        _tokens.Expect(";");
        return statement;
    }

    private void ReadSyntax()
    {
        var word = _tokens.ReadName();
        _tokens.Expect("=");
        switch (word, Ended(_tokens.ReadText()))
        {
            case ("syntax", "proto2"):
                break;
            case ("syntax", "proto3"):
                _file.Syntax = "proto3";
                break;
            case ("edition", "2023"):
                (_file.Syntax, _file.Edition) = ("editions", Edition._2023);
                break;
            default:
                throw new SchemaException("Only proto2, proto3 and edition 2023 are supported.");
        }
    }

    private void ReadImport()
    {
        if (_tokens.Skip("public"))
            _file.PublicDependency.Add(_file.Dependency.Count);
        else if (_tokens.Skip("weak"))
            _file.WeakDependency.Add(_file.Dependency.Count);
        _file.Dependency.Add(Ended(_tokens.ReadText()));
    }

    private void ReadBlock(Func<IMessage> options, Action readStatement, bool allowsEmptyStatements = true)
    {
        _tokens.Expect("{");
        while (!_tokens.Skip("}"))
        {
            if (_tokens.Skip("option"))
                Options.Add((options(), _scope, Ended(ProtoOption.Read(_tokens, workBudget))));
            else if (!_tokens.Skip(";"))
                readStatement();
            else
                _tokens.Check(allowsEmptyStatements, "a oneof or extend block cannot contain an empty statement");
        }
    }

    private DescriptorProto ReadMessage(string name)
    {
        var (message, outer) = (new DescriptorProto { Name = name }, _scope);
        _scope += $".{name}";
        if (_scope.AsSpan().Count('.') > NestingMax || _scope.Length > ProtoTypes.NameLengthMax)
            throw new SchemaException("Its messages are nested too deeply, or their names are too long.");
        ReadBlock(() => message.Options ??= new(), () => ReadMember(message));
        _scope = outer;
        var taken = message
            .Field.Select(one => one.Name)
            .Concat(message.OneofDecl.Select(one => one.Name))
            .ToHashSet(StringComparer.Ordinal);
        foreach (var field in message.Field.Where(field => field.Proto3Optional))
        {
            // protoc names the synthetic oneof in this way.
            var oneof = field.Name.StartsWith('_') ? field.Name : $"_{field.Name}";
            for (; !taken.Add(oneof); oneof = $"X{oneof}")
                workBudget.Spend(oneof.Length);
            field.OneofIndex = message.OneofDecl.Count;
            message.OneofDecl.Add(new OneofDescriptorProto { Name = oneof });
        }

        return message;
    }

    private void ReadMember(DescriptorProto message)
    {
        if (_tokens.Skip("message"))
            message.NestedType.Add(ReadMessage(_tokens.ReadName()));
        else if (_tokens.Skip("enum"))
            message.EnumType.Add(ReadEnum());
        else if (_tokens.Skip("extend"))
            ReadExtensions(message.Extension, message.NestedType);
        else if (_tokens.Skip("oneof"))
            ReadOneof(message);
        else if (_tokens.Skip("reserved"))
            ReadRanges(message.ReservedName, FieldNumberMax, (first, last) =>
                message.ReservedRange.Add(item: new() { Start = first, End = last + 1 })
            );
        else if (_tokens.Skip("extensions"))
            ReadExtensionRanges(message.ExtensionRange);
        else
            message.Field.Add(ReadField(new(), message.NestedType));
    }

    private void ReadExtensionRanges(RepeatedField<DescriptorProto.Types.ExtensionRange> ranges)
    {
        var (formerCount, shared) = (ranges.Count, new ExtensionRangeOptions());
        var options = ReadRanges(names: null, FieldNumberMax, (first, last) => ranges.Add(item: new() { Start = first, End = last + 1 }));
        options.ForEach(option => Options.Add((shared, _scope, option)));
        for (var index = formerCount; index < ranges.Count && options.Count > 0; index++)
            ranges[index].Options = shared;
    }

    private void ReadOneof(DescriptorProto message)
    {
        var oneof = new OneofDescriptorProto { Name = _tokens.ReadName() };
        ReadBlock(
            () => oneof.Options ??= new(),
            () => message.Field.Add(ReadField(new() { OneofIndex = message.OneofDecl.Count }, message.NestedType)),
            allowsEmptyStatements: false
        );
        _tokens.Check(
            message.Field is [.., { HasOneofIndex: true } last] && last.OneofIndex == message.OneofDecl.Count,
            "a oneof must have a field"
        );
        message.OneofDecl.Add(oneof);
    }

    private void ReadExtensions(RepeatedField<FieldDescriptorProto> fields, IList<DescriptorProto> siblings)
    {
        var (extendee, formerCount) = (_tokens.ReadDottedName(), fields.Count);
        ReadBlock(
            () => throw _tokens.Fault("a field"),
            () => fields.Add(ReadField(new() { Extendee = extendee }, siblings)),
            allowsEmptyStatements: false
        );
        _tokens.Check(fields.Count > formerCount, "an extend block must have a field");
    }

    /// <summary>Reads the rest of a reserved or extensions statement, and returns its options.</summary>
    /// <param name="names">Receives the reserved names; null for extension ranges.</param>
    private List<ProtoOption> ReadRanges(RepeatedField<string>? names, int max, Action<int, int> add)
    {
        bool? hasNames = names is null ? false : null;
        do
        {
            var isName = _tokens.Next is not [(>= '0' and <= '9') or '-', ..];
            _tokens.Check(isName == (hasNames ??= isName), "names need their own reserved statement");
            if (isName)
            {
                _tokens.Check(
                    _tokens.IsAtString != _file.HasEdition,
                    "reserved names are quoted in proto2 and proto3, but not in editions"
                );
                var name = _tokens.IsAtString ? _tokens.ReadText() : _tokens.ReadName();
                names?.Add(name);
                continue;
            }

            var first = _tokens.ReadInt();
            add(
                first,
                !_tokens.Skip("to") ? first
                    : _tokens.Skip("max") ? max
                    : _tokens.ReadInt()
            );
        } while (_tokens.Skip(","));
        List<ProtoOption> options = [];
        ReadBrackets(() => options.Add(ProtoOption.Read(_tokens, workBudget)));
        _tokens.Check(names is null || options is [], "a reserved statement cannot have options");
        return Ended(options);
    }

    /// <summary>Parses a field declaration into the given descriptor.</summary>
    /// <param name="siblings">Receives the message type that a map or group field implicitly declares.</param>
    private FieldDescriptorProto ReadField(FieldDescriptorProto field, IList<DescriptorProto> siblings)
    {
        if (_tokens.Next == "required" && _file.HasSyntax)
            throw _tokens.Fault("a label that is allowed after proto2");
        if (_tokens.Next == "optional" && _file.Syntax == "proto3")
            field.Proto3Optional = true;
        _tokens.Check(_tokens.Next != "optional" || !_file.HasEdition, "editions use features.field_presence instead of optional");
        var hasLabel = _tokens.Next is "optional" or "required" or "repeated" && !field.HasOneofIndex;
        field.Label = hasLabel ? Enum.Parse<ProtoLabel>(_tokens.ReadName(), ignoreCase: true) : ProtoLabel.Optional;
        ReadType(field);
        var entry =
            field is { TypeName: "map", HasOneofIndex: false, HasExtendee: false, Proto3Optional: false } && _tokens.Next == "<"
                ? ReadMapEntry()
                : null;
        var name = _tokens.ReadName();
        field.Name = field.Type == ProtoKind.Group ? name.ToLowerInvariant() : name;
        _tokens.Check(entry is null || !hasLabel, "a map field cannot have a label");
        _tokens.Check(
            hasLabel || entry is not null || field.HasOneofIndex || _file.HasSyntax,
            "a proto2 field must be optional, required or repeated"
        );
        _tokens.Expect("=");
        field.Number = _tokens.ReadInt();
        ReadBrackets(() => ReadFieldOption(field));
        if (!field.HasJsonName)
            field.JsonName = CamelCase(field.Name);
        if (entry is not null)
        {
            field.TypeName = entry.Name = CamelCase($"_{name}Entry");
            field.Label = ProtoLabel.Repeated;
            siblings.Add(entry);
        }

        if (field.Type != ProtoKind.Group)
            return Ended(field);
        _tokens.Check(!_file.HasSyntax && char.IsAsciiLetterUpper(name[0]), "a group requires proto2 and a capitalized name");
        field.TypeName = name;
        siblings.Add(ReadMessage(name));
        return field;
    }

    private void ReadType(FieldDescriptorProto field)
    {
        var name = _tokens.ReadDottedName();
        if (Scalars.TryGetValue(name, out var kind))
            field.Type = kind;
        else
            field.TypeName = name;
    }

    private DescriptorProto ReadMapEntry()
    {
        var entry = new DescriptorProto { Options = new() { MapEntry = true } };
        foreach (var (before, name) in new[] { ("<", "key"), (",", "value") })
        {
            _tokens.Expect(before);
            entry.Field.Add(
                item: new()
                {
                    Name = name,
                    JsonName = name,
                    Number = entry.Field.Count + 1,
                    Label = ProtoLabel.Optional,
                }
            );
            ReadType(entry.Field[^1]);
        }

        _tokens.Expect(">");
        return entry;
    }

    private void ReadFieldOption(FieldDescriptorProto field)
    {
        var option = ProtoOption.Read(_tokens, workBudget);
        _tokens.Check(option.Name != "json_name" || (!field.HasJsonName && option.Bytes is not null), "json_name must be one string");
        _tokens.Check(option.Name != "default" || !field.HasDefaultValue, "a field can have only one default");
        if (option.Name == "json_name")
            field.JsonName = option.Text;
        else if (option.Name != "default")
            Options.Add((field.Options ??= new(), _scope, option));
        else if (
            (option.Bytes is not null) != (field.Type is ProtoKind.String or ProtoKind.Bytes)
            || option is { Constant: null, Bytes: null }
        )
            throw new SchemaException($"The default of the field {field.Name} has the wrong type.");
        else
            field.DefaultValue = field.Type == ProtoKind.Bytes ? ProtoTokens.Escape(option.Bytes!) : option.Text;
    }

    private void ReadBrackets(Action readOption)
    {
        if (!_tokens.Skip("["))
            return;
        do
        {
            readOption();
        } while (_tokens.Skip(","));
        _tokens.Expect("]");
    }

    private EnumDescriptorProto ReadEnum()
    {
        var type = new EnumDescriptorProto { Name = _tokens.ReadName() };
        ReadBlock(
            () => type.Options ??= new(),
            () =>
            {
                if (_tokens.Skip("reserved"))
                {
                    ReadRanges(type.ReservedName, int.MaxValue, (first, last) =>
                        type.ReservedRange.Add(item: new() { Start = first, End = last })
                    );
                    return;
                }

                var value = new EnumValueDescriptorProto { Name = _tokens.ReadName() };
                _tokens.Expect("=");
                value.Number = _tokens.ReadInt();
                ReadBrackets(() => Options.Add((value.Options ??= new(), _scope, ProtoOption.Read(_tokens, workBudget))));
                type.Value.Add(Ended(value));
            }
        );
        return type;
    }

    private ServiceDescriptorProto ReadService()
    {
        var service = new ServiceDescriptorProto { Name = _tokens.ReadName() };
        ReadBlock(
            () => service.Options ??= new(),
            () =>
            {
                _tokens.Expect("rpc");
                var method = new MethodDescriptorProto { Name = _tokens.ReadName() };
                method.InputType = ReadParameter(() => method.ClientStreaming = true);
                _tokens.Expect("returns");
                method.OutputType = ReadParameter(() => method.ServerStreaming = true);
                if (!_tokens.Skip(";"))
                    ReadBlock(() => method.Options ??= new(), () => throw _tokens.Fault("an option"));
                service.Method.Add(method);
            }
        );
        return service;
    }

    private string ReadParameter(Action onStream)
    {
        _tokens.Expect("(");
        if (_tokens.Skip("stream"))
            onStream();
        var name = _tokens.ReadDottedName();
        _tokens.Expect(")");
        return name;
    }
}
