FROM python:3.14-slim
COPY main.py /
CMD ["python", "/main.py"]
