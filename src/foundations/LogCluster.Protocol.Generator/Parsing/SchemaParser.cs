using LogCluster.Protocol.Generator.Model;

namespace LogCluster.Protocol.Generator.Parsing;

/// <summary>
/// Parses the schema language that LogCluster.Protocol/README.md describes. Stops at the first syntax error. <see cref="SchemaValidator"/>
/// then checks the meaning.
/// </summary>
internal sealed class SchemaParser
{
    private readonly StatementReader _reader;
    private readonly List<MessageSchema> _messages = [];
    private readonly List<SchemaError> _errors = [];
    private readonly EquatableArray<StructSchema> _shared;
    private readonly EquatableArray<EnumSchema> _sharedEnums;
    private readonly List<EnumSchema> _enums = [];
    private ApiSchema? _api;

    private SchemaParser(string text, string sharedText)
    {
        _reader = new StatementReader(text);
        var shared = sharedText.Length == 0 ? null : Parse("", sharedText);
        _shared = new(
            shared?.Messages.SelectMany(message => message.Structs.Append(message.Body with { Name = FieldType.Whole }), Qualify) ?? []
        );
        _sharedEnums = shared?.Enums ?? EquatableArray<EnumSchema>.Empty;
    }

    /// <summary>Parses one schema file. Errors are returned in the result.</summary>
    /// <param name="sharedText">The content of the shared schemas, whose structs and enums every schema may use.</param>
    public static SchemaFile Parse(string path, string text, string sharedText = "")
    {
        var parser = new SchemaParser(text, sharedText);
        try
        {
            while (parser._reader.NextStatement())
                parser.ParseTopLevel();
            parser.FinishApi();
            foreach (var message in parser._messages)
                SchemaValidator.Validate(message, parser._errors);
        }
        catch (SchemaSyntaxException fault)
        {
            parser._errors.Add(new SchemaError(fault.Message, fault.Position.Line, fault.Position.Column));
        }

        return parser._errors.Count > 0
            ? new SchemaFile(path, null, EquatableArray<MessageSchema>.Empty, new(parser._errors))
            : new SchemaFile(path, parser._api, new(parser._messages), EquatableArray<SchemaError>.Empty) { Enums = new(parser._enums) };
    }

    /// <summary>Returns whether every schema may use the types of this file: <c>Shared.kmsg</c>, and the files in <c>Shared/</c>.</summary>
    public static bool IsShared(string path) =>
        Path.GetFileName(path) == "Shared.kmsg" || Path.GetFileName(Path.GetDirectoryName(path)) == "Shared";

    /// <summary>Prefixes the names of a shared struct, and of the structs inside it, with the name of their message.</summary>
    private static StructSchema Qualify(MessageSchema owner, StructSchema type)
    {
        var fields = type.Fields.Select(field =>
            field.Type.StructName is { } name ? field with { Type = field.Type with { StructName = $"{owner.Name}.{name}" } } : field
        );
        return new($"{owner.Name}.{type.Name}", new(fields), type.Position);
    }

    private void ParseTopLevel()
    {
        var comment = _reader.Comment;
        var keyword = _reader.Read("a keyword");
        if (keyword.Text == "api" && _api is null)
        {
            _api = ParseApi(comment);
            return;
        }

        if (keyword.Text == "enum")
        {
            _enums.Add(ParseEnum(comment));
            return;
        }

        _messages.Add(
            keyword.Text switch
            {
                "request" when _api is not null => ParseMessage(
                    MessageKind.Request,
                    _api.Name + "Request",
                    _api.Key,
                    _api.Name + "Response",
                    comment
                ),
                "response" when _api is not null => ParseMessage(
                    MessageKind.Response,
                    _api.Name + "Response",
                    _api.Key,
                    _api.Name + "Request",
                    comment
                ),
                "header" => ParseMessage(MessageKind.Header, _reader.ReadName("the header's name"), null, null, comment),
                "metadata" => ParseRecord(MessageKind.Metadata, comment),
                "group-key" => ParseRecord(MessageKind.GroupKey, comment),
                "group-value" => ParseRecord(MessageKind.GroupValue, comment),
                "control" => ParseMessage(MessageKind.Control, _reader.ReadName("the record's name"), null, null, comment),
                "data" => ParseMessage(MessageKind.Data, _reader.ReadName("the message's name"), null, null, comment),
                _ => throw new SchemaSyntaxException($"'{keyword.Text}' is not expected here", keyword.Position),
            }
        );
    }

    private EnumSchema ParseEnum(string? comment)
    {
        var (name, members) = (_reader.ReadName("the enum's name"), new List<EnumMember>());
        _reader.Expect("{");
        while (_reader.NextStatement())
        {
            if (_reader.TryRead("}"))
                return new(name, comment, new(members));
            var position = _reader.Position;
            var member = _reader.ReadName("the member's name");
            _reader.Expect("=");
            var value = _reader.ReadInt("the member's value");
            if (value > sbyte.MaxValue || members.Exists(other => other.Name == member || other.Value == value))
                throw new SchemaSyntaxException($"{member} needs a unique name, and a unique value up to {sbyte.MaxValue}", position);
            members.Add(new(member, value, _reader.Comment));
        }

        throw new SchemaSyntaxException("'}' is missing", _reader.Position);
    }

    private ApiSchema ParseApi(string? comment)
    {
        var api = new ApiSchema
        {
            Key = _reader.ReadInt("the API key"),
            Name = _reader.ReadName("the API's name"),
            Comment = comment,
        };
        while (!_reader.AtEndOfStatement)
        {
            var word = _reader.Read("a property");
            api = word.Text switch
            {
                "broker" => api with { OnBroker = true },
                "controller" => api with { OnController = true },
                "forwardable" => api with { Forwardable = true },
                "cluster-action" => api with { ClusterAction = true },
                "classic-response-header" => api with { ClassicResponseHeader = true },
                "advertised-from" => api with { AdvertisedFrom = (short)_reader.ReadInt("the lowest advertised version") },
                _ => throw new SchemaSyntaxException($"'{word.Text}' is no property of an API", word.Position),
            };
        }

        return api;
    }

    /// <summary>Copies the version ranges of the two messages to the API.</summary>
    private void FinishApi()
    {
        if (_api is null)
            return;
        var request = _messages.FirstOrDefault(message => message.Kind == MessageKind.Request);
        var response = _messages.FirstOrDefault(message => message.Kind == MessageKind.Response);
        if (request is null || response is null || _messages.Count != 2)
            throw new SchemaSyntaxException("an API has one request and one response", _reader.Position);
        if (request.Versions != response.Versions || request.LatestUnstable != response.LatestUnstable)
            throw new SchemaSyntaxException("request and response have the same versions", _reader.Position);
        _api = _api with
        {
            Versions = request.Versions,
            LatestUnstable = request.LatestUnstable,
            RequestFlexible = request.FlexibleVersions,
            ResponseFlexible = response.FlexibleVersions,
        };
    }

    private MessageSchema ParseRecord(MessageKind kind, string? comment)
    {
        var type = _reader.ReadInt("the record type");
        return ParseMessage(kind, _reader.ReadName("the record's name"), type, null, comment);
    }

    private MessageSchema ParseMessage(MessageKind kind, string name, int? key, string? counterpart, string? comment)
    {
        var position = _reader.Position;
        var versions = _reader.ReadVersions("the message's versions");
        var unstable = _reader.TryRead("unstable");
        var flexible = _reader.TryRead("flexible") ? _reader.ReadVersions("the flexible versions") : VersionRange.None;
        _reader.Expect("{");
        var structs = new List<StructSchema>();
        var fields = ParseBody(structs, isMessage: true);
        return new MessageSchema
        {
            Kind = kind,
            Name = name,
            Key = key,
            Versions = versions,
            Flexible = flexible,
            LatestUnstable = unstable,
            Counterpart = counterpart,
            Comment = comment,
            Body = new StructSchema(name, new(fields), position),
            Structs = new(structs),
            SharedStructs = _shared,
        };
    }

    /// <summary>Reads up to the closing brace, and adds the declared types to <paramref name="structs"/>.</summary>
    private List<FieldSchema> ParseBody(List<StructSchema> structs, bool isMessage)
    {
        var fields = new List<FieldSchema>();
        if (_reader.TryRead("}"))
            return fields;
        while (_reader.NextStatement())
        {
            if (_reader.TryRead("}"))
                return fields;
            if (isMessage && _reader.TryRead("struct"))
                ParseStruct(_reader.ReadName("the type's name"), structs);
            else
                fields.Add(ParseField(structs));
        }

        throw new SchemaSyntaxException("'}' is missing", _reader.Position);
    }

    private void ParseStruct(string name, List<StructSchema> structs)
    {
        var position = _reader.Position;
        _reader.Expect("{");
        var at = structs.Count;
        var fields = ParseBody(structs, isMessage: false);
        structs.Insert(at, new StructSchema(name, new(fields), position));
    }

    private FieldSchema ParseField(List<StructSchema> structs)
    {
        var comment = _reader.Comment;
        var position = _reader.Position;
        var name = _reader.Read("a field").Text;
        if (!name.EndsWith(":", StringComparison.Ordinal) || !StatementReader.IsName(name.Substring(0, name.Length - 1)))
            throw new SchemaSyntaxException($"a field begins with its name and a colon, not with '{name}'", position);
        var field = new FieldSchema
        {
            Name = name.Substring(0, name.Length - 1),
            Type = ParseType(_reader.Read("the field's type")),
            Comment = comment,
            Position = position,
        };
        if (_reader.TryReadVersions(out var versions))
            field = field with { Versions = versions };
        while (!_reader.AtEndOfStatement)
        {
            if (field.Type.StructName is { } type && _reader.TryRead("{"))
            {
                var at = structs.Count;
                var inner = ParseBody(structs, isMessage: false);
                structs.Insert(at, new StructSchema(type, new(inner), position));
                break;
            }

            field = ParseModifier(field);
        }

        return field;
    }

    private FieldSchema ParseModifier(FieldSchema field)
    {
        var word = _reader.Read("a modifier");
        return word.Text switch
        {
            "nullable" => field with { Nullable = _reader.TryReadVersions(out var versions) ? versions : VersionRange.All },
            "default" => field with { Default = _reader.Read("the default").Text },
            "ignorable" => field with { Ignorable = true },
            "tag" => field with { Tag = _reader.ReadInt("the tag") },
            "classic" => field with { Classic = true },
            "cacheable" when field.Type is { StructName: not null, IsShared: false } => field with { Cacheable = true },
            _ => throw new SchemaSyntaxException($"'{word.Text}' is no modifier of a field", word.Position),
        };
    }

    private FieldType ParseType(Token token)
    {
        var isArray = token.Text.StartsWith("[]", StringComparison.Ordinal);
        var name = isArray ? token.Text.Substring(2) : token.Text;
        WireType? primitive = name switch
        {
            "bool" => WireType.Bool,
            "int8" => WireType.Int8,
            "int16" => WireType.Int16,
            "uint16" => WireType.UInt16,
            "int32" => WireType.Int32,
            "uint32" => WireType.UInt32,
            "int64" => WireType.Int64,
            "float64" => WireType.Float64,
            "uuid" => WireType.Uuid,
            "string" => WireType.String,
            "bytes" => WireType.Bytes,
            "records" when !isArray => WireType.Records,
            _ => null,
        };
        if (primitive is { } type)
            return new FieldType(type, isArray, null);
        if (_enums.Concat(_sharedEnums).Any(known => known.Name == name))
            return new FieldType(WireType.Int8, isArray, null) { EnumName = name };
        return name.Split('.').All(StatementReader.IsName)
            ? new FieldType(WireType.Struct, isArray, name)
            : throw new SchemaSyntaxException($"'{token.Text}' is no type", token.Position);
    }
}

/// <summary>Stops the parser at the first syntax error, which becomes a <see cref="SchemaError"/>.</summary>
internal sealed class SchemaSyntaxException(string message, SourcePosition position) : Exception(message)
{
    public SourcePosition Position { get; } = position;
}
